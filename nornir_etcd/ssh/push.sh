# shellcheck shell=sh
# These functions put files, directories and symlinks in place. push.py appends the function `clean`, then the calls
# that check and stage every item, and then the calls that rename the items into place. They need
# labels.sh, rename.sh and obstacles.sh.

links_to() { [ -L "$1" ] && [ "$(readlink "$1")" = "$2" ]; }
device() { stat -c %d "$1" 2>/dev/null; }
file_can_stand() {
    [ ! -d "$1" ] || fail "$1" 'is a directory, a file is expected'
    [ ! -e "$1" ] || [ -f "$1" ] || fail "$1" 'is not a regular file'
    [ -d "$2" ] || fail "$1" "the folder $2 is missing"
    [ -d "$3" ] || fail "$1" "the staging folder $3 is missing"
    [ "$(device "$2")" = "$(device "$3")" ] || fail "$1" "the staging folder $3 is on another file system"
}
link_can_stand() {
    [ -d "${1%/*}/" ] || fail "$1" 'its directory is missing'
    [ -L "$1" ] || [ ! -e "$1" ] || fail "$1" 'exists and is not a link'
}
stage_file() {
    why=$(set -C; { take "$3" conv=fsync >"$2"; } 2>&1) || fail "$1" "cannot be written: ${why%%"$newline"*}"
    if command -v sha256sum >/dev/null; then sum=$(checksum "$2"); [ "${sum%% *}" = "$4" ]
    else [ "$(wc -c <"$2")" -eq "$3" ]; fi || fail "$1" 'its content arrived incomplete'
    attempt "$1" chmod "$5" "$2"
    label "$1" "$2"
}
# stage_rewrite PATH BYTES UNCHANGED WATCHED STAGING KEPT NAME SHA256 MODE: stages a file under NAME, and sets `staged`
# to its path. `staged` is empty if PATH already has the digest UNCHANGED. See obstacles.sh for `real` and `link`.
# shellcheck disable=SC2154 # obstacles.sh sets them
stage_rewrite() {
    staged=
    locate "$1" "$6"
    if has_content "$real" "$3"; then take "$2" >/dev/null 2>&1; return; fi
    staging_for "$real" "$4" "$5" || fail "$1" "$why"
    why=$(obstacle "$real" "$2")
    [ -z "$why" ] || fail "$1" "cannot be written: $why"
    (umask 022; attempt "$1" mkdir -p "${real%/*}/") || exit 1
    # Remove the files that an interrupted push has left. Their names have a different token.
    for left in "$folder"/.nornir-etcd-*; do case ${left##*/} in "${7%-*}"-*) ;; *) rm -f "$left" ;; esac; done
    staged=$folder/$7
    stage_file "$1" "$staged" "$2" "$8" "$9"
}
# keep_access PATH KEPT: gives the file that `stage_rewrite` has just staged the owner and mode of the existing file, or
# else of its saved copy KEPT.
keep_access() {
    [ -n "$staged" ] || return 0
    if [ -e "$real" ]; then give_access "$real" "$staged"; elif [ ! -L "$2" ]; then give_access "$2" "$staged"; fi
}
# put_rewritten PATH STAGED REAL LINK: renames STAGED to REAL, and recreates PATH as a symlink if LINK is set.
put_rewritten() {
    [ -z "$2" ] || put "$2" "$3"
    [ -n "$4" ] || return 0
    attempt "$1" ln -s "$4" "$1"
    persist "${1%/*}/"
}
make_user() {
    id -u "$1" >/dev/null 2>&1 ||
        attempt "user $1" useradd --system --user-group --no-create-home --home-dir / --shell /usr/sbin/nologin "$1"
}
# give_access PATH STAGED: gives the staged file the owner, mode and label of the file that it replaces.
give_access() {
    [ -e "$1" ] || return 0
    keep_label "$1" "$2"
    attempt "$1" chown "$(stat -L -c %u:%g "$1")" "$2"
    attempt "$1" chmod "$(stat -L -c %a "$1")" "$2"
}
own() { attempt "$1" chown "$3" "$2"; }
keep_copy() {
    why=$(set -C; umask 077; { dd if="$1" conv=fsync >"$2"; } 2>&1) || fail "$1" "cannot be copied: ${why%%"$newline"*}"
}
stage_link() {
    attempt "$1" ln -s "$3" "$2"
    label "$1" "$2"
}
# make_directory PATH MODE [REPLACED]: creates a folder. It gets the label of the folder REPLACED, if that exists.
make_directory() {
    [ ! -L "$1" ] && [ ! -e "$1" ] || fail "$1" 'is not a directory'
    attempt "$1" mkdir "$1"
    attempt "$1" chmod "$2" "$1"
    if [ -e "${3-}" ]; then keep_label "$3" "$1"; else label_by_policy "$1" "$1"; fi
}
set_mode() { [ "$(stat -c %a "$1" 2>/dev/null)" = "$2" ] || attempt "$1" chmod "$2" "$1"; }
put_content() { if [ -f "$2" ]; then attempt "$2" dd if="$1" of="$2" conv=fsync; else put "$1" "$2"; fi; }
# put_link STAGED PATH TARGET: fails if the staged link is needed but gone, because the old target may be removed next.
put_link() { links_to "$2" "$3" || put "$1" "$2"; }
remove_others() {
    for old in "$1"/..[0-9]*T*Z-*; do
        [ ! -d "$old" ] || [ -L "$old" ] || [ "${old##*/}" = "$2" ] || attempt "$old" rm -rf "$old"
    done
    persist "$1"
}

mv --help 2>&1 | grep -q -e -T || fail mv 'has no option -T on this host'
# shellcheck disable=SC2034 # `clean` reads it
committing=
trap clean EXIT
trap 'exit 129' HUP INT TERM PIPE
