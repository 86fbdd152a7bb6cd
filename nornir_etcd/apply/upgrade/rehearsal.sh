# shellcheck shell=sh
# Copies the data of a running member, the folders `member` and `wal`, and starts etcd on the `copy` with the command
# `start`. The original is only read. Its database has about `size` bytes. After the line `prompt`, stdin has a line with
# two numbers, `head` and `size`, and then the first `head` bytes of a snapshot of `size` bytes: see rehearsal.py.
# Exits with 3 if etcd exits, with the end of its log on stdout, with 4 if it does not get through its entries, with 5 if
# the copy is not consistent, and with 6 if there is no space for it. It needs identity.sh and supervise.sh.
: "${member?}" "${wal?}" "${copies?}" "${copy?}" "${prompt?}" "${size?}" "${reserve?}" "${start?}" "${log?}"
: "${port?}" "${seconds?}"

database=$copy/member/snap/db copied=0

# require_space KIB: exits unless KIB are free, in addition to the `reserve` that the member needs.
require_space() {
    free=$(df -Pk "$copy" | awk 'END { print $4 }') needed=$(($1 + reserve / 1024))
    [ "$free" -lt "$needed" ] || return 0
    echo "${member%/*}: expected $((needed / 1024)) MiB free for a copy of the data, found $((free / 1024)) MiB" >&2
    exit 6
}
clone() { cp --reflink=always "$1" "$2" 2>/dev/null; }
# copy_slowly FILE COPY: copies a file without stalling the member. A hard link would let etcd write to the original.
# The copy is flushed every 4 MiB, so the member never waits for more than that. After the first 128 MiB in total, a
# pause follows each flush, which limits the rate to 80 MiB a second. Only a long copy can fill a disk's cache, and a
# short copy would mostly consist of pauses.
copy_slowly() {
    bytes=$(stat -c %s "$1" 2>/dev/null) || return 0  # etcd has removed an old file
    block=0 written=0
    while [ $((block * 1048576)) -lt "$bytes" ] && [ -e "$1" ]; do
        attempt "$2" dd if="$1" of="$2" bs=1048576 skip="$block" seek="$block" count=4 conv="fsync$sparse"
        before=$written written=$(stat -c %b "$2") block=$((block + 4))
        show_progress
        [ $((written - before)) -ge 2048 ] || continue  # most of the newest WAL file is a hole
        copied=$((copied + 4))
        [ "$copied" -le 128 ] || pause 0.05
    done
}
# copy_log: copies the WAL, before the snapshot stream fixes the state of the database. etcd commits the database before
# it records a raft snapshot in the WAL, so the database covers every raft snapshot that is copied. If a raft snapshot
# were newer than the database, 3.7 would panic (recoverSnapshot in server/etcdserver/bootstrap.go). Earlier releases
# skip raft snapshots whose file is missing.
copy_log() {
    set -- "$member"/snap/*.snap "$wal"/*.wal
    sparse=
    ! dd if=/dev/null of=/dev/null conv=sparse 2>/dev/null || sparse=,sparse
    original=$(stat -c %i "$member/snap/db")
    if clone "$member/snap/db" "$database"; then
        require_space 0
    else
        require_space $(($(du -sk "$wal" | cut -f 1) + size / 1024))
    fi
    rm -f "$database"
    for file in "$@"; do
        to=$copy/member/${file##*.}/${file##*/}
        clone "$file" "$to" || { rm -f "$to" && copy_slowly "$file" "$to"; }
    done
}
copy_database() {
    echo "$prompt"
    read -r head size || fail "$database" 'the controller has sent no snapshot'
    if [ "$head" -lt "$size" ]; then
        clone "$member/snap/db" "$database" || { rm -f "$database" && copy_slowly "$member/snap/db" "$database"; }
    fi
    why=$(take "$head" 2>/dev/null | dd of="$database" bs=65536 conv=notrunc 2>&1) || fail "$database" "${why%%"$newline"*}"
    is_replaced || return 0
    echo 'the member has replaced its database during the copy' >&2
    exit 5
}
# is_replaced: succeeds if a defragmentation or a snapshot from the leader has replaced the member's database. The WAL
# records such a snapshot before the file is replaced.
is_replaced() {
    for received in "$member"/snap/*.snap.db; do
        index=${received##*/}
        set -- "$member"/snap/*-"${index%.db}"
        [ ! -e "$1" ] || [ "$1" != "$(printf '%s\n' "$member"/snap/*.snap | tail -n 1)" ] || return 0
    done
    [ "$(stat -c %i "$member/snap/db")" != "$original" ]
}

# find_etcd: stores the process that runs on the copy in `pid`, and makes the OOM killer choose it before the member.
find_etcd() {
    pid=$(database_holder "$database") || return
    { echo 1000 >"/proc/$pid/oom_score_adj"; } 2>/dev/null
}
# metrics: prints etcd's metrics. Without a leader, etcd does not open its client port. The metrics port is only
# reachable in etcd's own network namespace.
metrics() {
    if command -v bash >/dev/null; then
        # shellcheck disable=SC2016 # bash expands it
        timeout 5 nsenter -t "$pid" -n bash -c \
            'exec 3<>"/dev/tcp/127.0.0.1/$0" && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3' "$port"
    else
        http_proxy='' nsenter -t "$pid" -n wget -q -T 5 -O - "http://127.0.0.1:$port/metrics"
    fi 2>/dev/null
}
has_applied() {
    [ -n "$pid" ] || find_etcd
    # Raft logs the commit index that it has found in the WAL. The metric for it only changes with an election.
    [ -n "$committed" ] || committed=$(sed -n 's/.*newRaft .* commit: \([0-9]*\),.*/\1/p' "$log" | head -n 1)
    [ -n "$pid" ] && [ -n "$committed" ] || return 1
    applied=$(metrics | awk '$1 == "etcd_server_proposals_applied_total" { printf "%.0f", $2 }')
    [ "${applied:--1}" -ge "$committed" ]
}
time_is_over() {
    echo "${applied:-none} of ${committed:-all} entries applied after $seconds s" >&2
    exit 4
}

command -v nsenter >/dev/null || fail nsenter 'is not on the host (Debian, RHEL: util-linux)'
command -v bash >/dev/null || command -v wget >/dev/null || fail bash 'is not on the host, nor is wget'
# A power loss may have left earlier copies behind.
rm -rf "$copies"*
clean_up_at_exit
attempt "$copy" mkdir -p "$copy/member/snap" "$copy/member/wal"
copy_log
copy_database
pid='' committed='' applied=''
start_program "$start" "$seconds"
if ! await has_applied || ! is_running; then
    tail -n 400 "$log" | cut -c 1-20000
    exit 3
fi
