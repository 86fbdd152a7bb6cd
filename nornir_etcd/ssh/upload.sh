# shellcheck shell=sh
# These functions receive a file in chunks. `part` is the path of the incomplete file in `folder`, and `sha256` is the
# SHA-256 of the complete file.
: "${folder?}" "${part?}" "${sha256?}"

# prepare DAYS: creates the folder, and removes uploads that have not grown for this many days. It prints the size of
# `part` in bytes, the free KiB in the folder, and the SHA-256 of `part` if that file exists.
prepare() {
    [ ! -L "$folder" ] || fail "$folder" 'is a link, but must be a directory that root owns'
    [ -d "$folder" ] || attempt "$folder" mkdir "$folder"
    [ "$(stat -c %u "$folder")" = 0 ] || fail "$folder" 'is not owned by root'
    attempt "$folder" chmod 700 "$folder"
    find "$folder" -name '*.part' -mtime +"$1" -exec rm -f {} +
    have=0; sum=
    [ ! -f "$part" ] || { have=$(wc -c <"$part"); sum=$(sha256sum <"$part") || exit; }
    # shellcheck disable=SC2046 # its columns
    set -- $(df -Pk "$folder" | tail -n 1)
    echo "$((have)) $4 ${sum%% *}"
}

# append OFFSET SIZE STOP: appends SIZE bytes from stdin to `part`, which must grow from OFFSET to STOP bytes.
append() {
    [ "$1" -ne 0 ] || : >"$part"
    have=$(wc -c <"$part") || exit
    [ "$have" -eq "$1" ] || fail "$part" "has $((have)) bytes instead of $1: is another upload running?"
    why=$({ take "$2" >>"$part"; } 2>&1) || fail "$part" "cannot be written: ${why%%"$newline"*}"
    [ "$(wc -c <"$part")" -eq "$3" ] || fail "$part" 'arrived incomplete'
}

# use SCRIPT: checks the SHA-256 of the complete file, runs SCRIPT, and removes the file if SCRIPT succeeds.
use() {
    sum=$(sha256sum <"$part") || exit
    [ "${sum%% *}" = "$sha256" ] || { rm -f "$part"; fail "$part" 'had the wrong SHA-256 and was removed: run again'; }
    eval "$1" || exit
    rm -f "$part"
    rmdir "$folder" 2>/dev/null || :
}
