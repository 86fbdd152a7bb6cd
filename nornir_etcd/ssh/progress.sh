# shellcheck shell=sh
# These functions print empty lines on stderr while their work advances, which renews a `ProgressDeadline`.

# read_with_progress FILE BYTES: prints at least the first BYTES of a regular file, unless the file is shorter.
read_with_progress() {
    unread=$2
    while [ "$unread" -gt 0 ]; do
        dd bs=1048576 count=32 2>/dev/null || return
        echo >&2
        unread=$((unread - 32 * 1048576))
    done <"$1"
}

# sha256_of FILE BYTES: prints the SHA-256 of the first BYTES of a regular file, or of as many as can be read.
sha256_of() {
    digest=$(read_with_progress "$1" "$2" | head -c "$2" | sha256sum) || return
    echo "${digest%% *}"
}

# with_progress MEASURE COMMAND...: runs a silent command. Its work advances whenever the function MEASURE prints a
# higher number than ever before. So a number that only goes up and down cannot keep a stuck command alive.
with_progress() {
    watch_measure "$1" 3>&2 </dev/null >/dev/null 2>&1 &
    watcher=$!
    shift
    ("$@")
    set -- $?
    { kill -KILL "$watcher"; wait "$watcher"; } 2>/dev/null
    return "$1"
}
# The watcher's last child outlives it by up to a second. So its children get neither stderr, for which sshd would wait,
# nor the script's working directory, whose file system could not be unmounted.
watch_measure() {
    cd / || exit
    highest=
    while sleep 1 3>&- && kill -0 $$; do
        measured=$(exec 3>&-; "$1")
        [ -n "$measured" ] || continue
        [ -z "$highest" ] || [ "$measured" -gt "$highest" ] || continue
        highest=$measured
        echo >&3
    done
}

# flushed: the MEASURE for `sync` and fsync. It prints the KiB that the kernel has yet to write, as a negative number.
flushed() { awk '/^(Dirty|Writeback):/ { left += $2 } END { printf "-%.0f\n", left }' /proc/meminfo; }
