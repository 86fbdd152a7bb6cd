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
