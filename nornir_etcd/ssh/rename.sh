# shellcheck shell=sh
# These functions move or copy a file, even across file systems. The new path never holds an incomplete file.

# duplicate FILE COPY: copies a file with its owner, mode and times. A symlink is copied as a symlink.
duplicate() {
    rm -f "$2.nornir-etcd-copy"
    attempt "$2" cp -a "$1" "$2.nornir-etcd-copy"
    [ -L "$1" ] || sync "$2.nornir-etcd-copy"
    attempt "$2" mv -fT "$2.nornir-etcd-copy" "$2"
}
# rename PATH NEW: moves a file or folder. Across file systems, a file goes through `duplicate`, because mv would expose
# the incomplete file under its new name.
rename() {
    if [ -d "$1" ] || [ "$(stat -L -c %d "${1%/*}/")" = "$(stat -L -c %d "${2%/*}/")" ]; then
        attempt "$1" mv -T "$1" "$2"
    else
        duplicate "$1" "$2"
        attempt "$1" rm -f "$1"
    fi
}
