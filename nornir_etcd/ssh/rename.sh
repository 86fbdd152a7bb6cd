# shellcheck shell=sh
# These functions move or copy a file, even across file systems. The new path never holds an incomplete file, and a
# power cut does not undo the move once a function has returned.

# persist PATH...: writes files, or the entries of folders, to the disk. Before coreutils 8.24, sync writes everything.
persist() { sync "$@" 2>/dev/null || sync; }
# put STAGED PATH: renames a file or folder whose content is already on the disk, and replaces PATH.
put() {
    attempt "$2" mv -fT "$1" "$2"
    persist "${2%/*}/"
}
# duplicate FILE COPY: copies a file with its owner, mode, times and label. A symlink is copied as a symlink.
duplicate() {
    rm -f "$2.nornir-etcd-copy"
    attempt "$2" cp -a "$1" "$2.nornir-etcd-copy"
    [ -L "$1" ] || persist "$2.nornir-etcd-copy"
    put "$2.nornir-etcd-copy" "$2"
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
    persist "${1%/*}/" "${2%/*}/"
}
