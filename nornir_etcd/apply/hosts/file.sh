# shellcheck shell=sh
# These functions read and replace the file `path` for the task `put_file`. They need progress.sh, and push.sh with
# what that needs.
: "${path?}"
private=''

# check_path: fails if `path` is not the place of a regular file, or if another user has redirected it.
check_path() {
    [ ! -L "$path" ] || fail "$path" "is a symlink to $(readlink "$path"); pass its target as path, or remove the link"
    [ ! -d "$path" ] || fail "$path" "is a directory; add the file's name to path"
    [ ! -e "$path" ] || [ -f "$path" ] || fail "$path" 'is not a regular file'
    parent=${path%/*}
    while [ -n "$parent" ]; do
        if [ -L "$parent" ]; then
            [ -d "$parent" ] || fail "$parent" 'is not a directory'
            case $(stat -c %u "$parent") in
                0 | "$(id -u)") ;;
                *) fail "$parent" "is another user's symlink; pass a path without it" ;;
            esac
        fi
        parent=${parent%/*}
    done
}

# id_of DATABASE NAME: prints the ID of a user or a group; nothing if the host does not know it.
id_of() {
    case $2 in
        *[!0-9]*) { getent "$1" "$2" 2>/dev/null || awk -F: -v name="$2" '$1 == name' "/etc/$1"; } | cut -d: -f3 ;;
        *) echo "$2" ;;
    esac
}

# describe OWNER GROUP BYTES SHOWN: prints a line with both IDs, and a line that says why BYTES cannot be written. If
# the file exists, a line with its attributes and its first SHOWN bytes follow.
describe() {
    check_path
    locate "$path"
    # shellcheck disable=SC2154 # `locate` sets it
    printf '%s:%s\n%s\n' "$(id_of passwd "$1")" "$(id_of group "$2")" "$(obstacle "$real" "$3")"
    [ -e "$path" ] || return 0
    sum=$(checksum "$path") || exit
    stat -c "${sum%% *}:%s:%a:%u:%U:%g:%G" "$path" && head -c "$4" "$path"
}

# The usual `take` needs memory for the whole file. head may read too far, but nothing follows the content here.
# `replace` flushes the file, because it can show the progress of that.
take() { head -c "$1" | dd bs=65536; }
# The usual `checksum` is silent, so a large file would look like a stalled script.
checksum() {
    bytes=$(stat -c %s "$1") || return
    [ "$bytes" -gt 1048576 ] || { sha256sum <"$1"; return; }
    digest=$(sha256_of "$1" "$bytes") && echo "$digest  -"
}
flush() { why=$(dd if=/dev/null of=content conv=notrunc,fsync 2>&1) || fail "$path" "cannot be written: ${why%%"$newline"*}"; }
clean() { [ -z "$private" ] || { rm -f content; rmdir "$private"; }; }

# enter_private_folder: creates a folder beside the file that only this user can enter, and changes to it. So nobody
# reads the content before it has its mode, and two clusters on one machine do not remove each other's staged files.
enter_private_folder() {
    (umask 022; attempt "$path" mkdir -p "${path%/*}/") || exit 1
    # A host that loses power leaves such a folder.
    find "${path%/*}/" -maxdepth 1 -name '.nornir-etcd.??????' -type d -mtime +0 -exec rm -rf {} +
    created=$(mktemp -d "${path%/*}/.nornir-etcd.XXXXXX" 2>&1) || fail "$path" "$created"
    cd -P "$created" || exit
    [ "$(stat -c %u .)" = "$(id -u)" ] && [ -z "$(ls -A)" ] || fail "$created" 'belongs to another user'
    private=$created
}

# replace BYTES SHA256 MODE UID GID: replaces the file with the content on stdin, and prints a line.
replace() {
    check_path
    enter_private_folder
    stage_file "$path" content "$1" "$2" 600
    with_progress flushed flush || exit
    # A rename would lose the ACL, the SELinux context and other extended attributes. BusyBox cannot copy them.
    if [ -f "$path" ] && cp --help 2>&1 | grep -q -e --attributes-only; then
        attempt "$path" cp --attributes-only --preserve=all "$path" content
        has_content "$path" "$2" || attempt "$path" touch content
    fi
    # chown clears the setuid bit, so it comes first.
    [ -z "$4$5" ] || own "$path" content "$4${5:+:$5}"
    attempt "$path" chmod "$3" content
    put content "$path"
    clean
    private=''
    # The next task may unmount the file system before this shell has exited.
    cd / || exit
    echo written
}
