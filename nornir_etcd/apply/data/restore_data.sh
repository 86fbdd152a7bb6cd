# shellcheck shell=sh
# Restores the file `snapshot` into the folder `made`, as the data of a member. The tool writes to `staging`, so that
# `made` only appears once it is complete. It needs labels.sh, rename.sh and progress.sh.
: "${made?}" "${token?}" "${staging?}" "${snapshot?}"

# etcd allocates two WAL files of 64 MB each (server/storage/wal/file_pipeline.go).
log_kib=131072

# check_member DATA: fails if the folder `member` could not be replaced by a rename.
check_member() {
    [ ! -L "$1/member" ] || fail "$1/member" 'is a link and cannot be replaced: put the folder itself there'
    [ ! -d "$1/member" ] || [ "$(stat -c %d "$1/member")" = "$(stat -c %d "$1")" ] ||
        fail "$1/member" 'is a separate file system and cannot be replaced: mount it at the folder above'
}
is_made() { [ -d "$made" ] && [ ! -L "$made" ]; }

# restore COMMAND CHECK: runs the tool of the image, which restores into `staging`. CHECK fails if the file is damaged.
restore() {
    ! is_made || exit 0
    umask 077
    data=${made%/*}
    [ -d "$data" ] || { attempt "$data" mkdir -p "$data"; label_by_policy "$data" "$data"; }
    # The folders of interrupted or abandoned restores can be deleted, because no etcd has used them.
    for old in "$data"/.restoring-* "${made%"$token"}"*; do [ ! -d "$old" ] || attempt "$old" rm -rf "$old"; done
    check_member "$data"
    size=$(wc -c <"$snapshot") || exit
    # shellcheck disable=SC2046 # its columns
    set -- "$1" "$2" $(df -Pk "$data" | tail -n 1)
    needed=$((size / 1024 + log_kib))
    [ "$6" -ge "$needed" ] || fail "$data" "has $(($6 / 1024)) MiB free, $((needed / 1024 + 1)) MiB are needed"
    attempt "$staging" mkdir "$staging"
    trap 'rm -rf "$staging"; persist "$data"' EXIT
    trap 'exit 129' HUP INT TERM PIPE
    output=$(eval "$2" 2>&1) || fail "$snapshot" "the database is damaged: $(reason "$output" $?)"
    output=$(eval "$1" 2>&1) || fail "$staging" "the snapshot was not restored: $(reason "$output" $?)"
    [ -d "$staging/data/member/wal" ] || fail "$staging" 'the tool of the image has restored no data'
    label "$data/member" "$staging/data/member"
    with_progress flushed sync
    # Another run may have been faster.
    why=$(mv -T "$staging/data/member" "$made" 2>&1) || is_made || fail "$made" "cannot be created: $why"
}

# reason OUTPUT STATUS: prints the error of etcd's tool, or else the last line of what should have started it. The tool's
# log is in lines of JSON, and a panic prints its stack trace after the reason.
reason() {
    printf '%s\n' "$1" | grep -e '^Error: ' -e '^panic: ' -e '"fatal"' || printf '%s\n' "${1:-exit status $2}" | tail -n 1
}
