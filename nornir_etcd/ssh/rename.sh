# shellcheck shell=sh
# Gives a file another name or a second one, also on another file system. At the new name it is never incomplete.

# duplicate FILE COPY: a link stays a link, and owner, mode and time stay.
duplicate() {
    rm -f "$2.nornir-etcd-copy"
    attempt "$2" cp -a "$1" "$2.nornir-etcd-copy"
    [ -L "$1" ] || sync "$2.nornir-etcd-copy"
    attempt "$2" mv -fT "$2.nornir-etcd-copy" "$2"
}
# rename PATH NEW: across file systems, mv would write a file under its new name.
rename() {
    if [ -d "$1" ] || [ "$(stat -L -c %d "${1%/*}/")" = "$(stat -L -c %d "${2%/*}/")" ]; then
        attempt "$1" mv -T "$1" "$2"
    else
        duplicate "$1" "$2"
        attempt "$1" rm -f "$1"
    fi
}
