# shellcheck shell=sh
# Copies a stopped member's data, the folder `member`, and lets an etcd apply the committed WAL entries to the copy. The
# original is only read. The folder `copy` only appears once it is complete.
# It needs progress.sh, and `replay` also identity.sh and supervise.sh.
: "${member?}" "${copy?}"

part=$copy.part

# copy_data: copies the files that etcd reads. It uses no hard links, through which etcd would write to the original. A
# snapshot received from the leader is copied too, because the WAL may record it before the database has it. Exits with
# 6 if there is no space.
copy_data() {
    [ ! -d "$copy" ] || return 0
    umask 077
    [ ! -d "$part" ] || attempt "$part" rm -rf "$part"
    for file in "$member"/snap/db "$member"/snap/*.snap "$member"/snap/*.snap.db "$member"/wal/*.wal; do
        [ ! -e "$file" ] || set -- "$@" "$file"
    done
    # Twice the size is needed, because the restored data is written beside the copy.
    needed=$((2 * $(du -ckL "$@" | tail -n 1 | cut -f 1)))
    free=$(df -Pk "${member%/*}" | tail -n 1 | tr -s ' ' | cut -d ' ' -f 4)
    if [ "$free" -lt "$needed" ]; then
        echo "$member: its disk has $((free / 1024)) MiB free, $((needed / 1024 + 1)) MiB are needed" >&2
        exit 6
    fi
    attempt "$part" mkdir -p "$part/member/snap" "$part/member/wal"
    with_progress copied copy_files "$@" || exit
    with_progress flushed sync
    attempt "$copy" mv -T "$part" "$copy"
}
copy_files() { for file; do attempt "$part" cp -p "$file" "$part/member${file#"$member"}"; done; }
copied() { du -sk "$part" | cut -f 1; }

# replay COMMAND SECONDS START: runs etcd on the copy until it has served for SECONDS and is idle. It has START seconds
# for its work. Without a leader, it applies what is committed and nothing else, and does not handle SIGTERM.
replay() {
    clean_up_at_exit
    start_program "$1" $(($2 + $3))
    unfinished="etcd did not start on it within $3 s"
    if await has_logged 'now serving'; then
        sleep "$2"
        unfinished="etcd was still busy with it after $3 s: run again to continue"
        pid=$(database_holder "$copy/member/snap/db") idle=0
        await is_idle
    fi
    is_running || fail "$copy" "etcd cannot use this data: $(exit_reason | cut -c 1-400)"
    stop_program || fail "$copy" 'the etcd on it could not be killed'
}
time_is_over() { fail "$copy" "$unfinished"; }
# is_idle: succeeds once no thread of etcd has computed or waited for the disk, five times in a row. If a slow etcd were
# killed before its first commit, the unchanged database would look as if there had been nothing to apply.
is_idle() {
    idle=$((idle + 1))
    ! grep -qs '^State:.[RD]' "/proc/${pid:-none}"/task/*/status || idle=0
    [ "$idle" -ge 5 ]
}
