# shellcheck shell=sh
# Copies a stopped member's data, the folder `member`, and lets an etcd apply the committed WAL entries to the copy. The
# original is only read. The folder `copy` only appears once it is complete.
# It needs progress.sh, identity.sh and uptime.sh.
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
is_running() { kill -0 "$etcd" 2>/dev/null; }

# replay COMMAND KILL SECONDS START: runs etcd on the copy, and kills it once it has served for SECONDS and is idle. It
# has START seconds for its work. Without a leader, it applies what is committed and nothing else, and does not handle
# SIGTERM.
replay() {
    log=$copy/log left=$4
    trap 'eval "$kill" >/dev/null 2>&1' EXIT
    trap 'exit 129' HUP INT TERM PIPE
    kill=$2
    : >"$log"  # The log of an earlier attempt must not be taken for this one's.
    (eval "$1") >"$log" 2>&1 &
    etcd=$!
    while is_running && ! grep -q 'now serving' "$log"; do
        [ "$left" -gt 0 ] || fail "$copy" "etcd did not start on it within $4 s"
        left=$((left - 1))
        sleep 1
    done
    ! is_running || sleep "$3"
    await_idle "$left" || fail "$copy" "etcd was still busy with it after $4 s: run again to continue"
    is_running || fail "$copy" "etcd cannot use this data: $(reason <"$log" | tail -n 1 | cut -c 1-400)"
    eval "$2" >/dev/null 2>&1
    wait "$etcd"
    trap - EXIT
}
# await_idle SECONDS: waits until no thread of etcd computes or waits for the disk, three times in a row. If a slow etcd
# were killed before its first commit, the unchanged database would look as if there had been nothing to apply.
await_idle() {
    pid=$(database_holder "$copy/member/snap/db") || return 0
    until_=$(($(uptime_seconds) + $1))
    idle=0
    while [ "$idle" -lt 3 ]; do
        idle=$((idle + 1))
        if grep -qs '^State:.[RD]' "/proc/$pid"/task/*/status; then
            [ "$(uptime_seconds)" -lt "$until_" ] || return 1
            idle=0
        fi
        sleep 0.15 2>/dev/null || sleep 1
    done
}
reason() { grep -e '^panic: ' -e '"level":"fatal"' -e '"level":"panic"' || echo 'it exited; see its log'; }
