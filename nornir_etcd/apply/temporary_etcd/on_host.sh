# shellcheck shell=sh
# Restores a snapshot of `size` bytes from stdin into a temporary etcd in `folder`, until stdin is closed or the time is
# over. That needs `space_mib` and `memory_mib`. It prints one line:
#   port NUMBER: etcd serves clients                    unfit REASON: this host cannot do it
#   restore LINE: the tool has failed with this line    start LINE: so has etcd
# The source of the programs provides `find_programs`, which sets `owner`, and `run_tool` and `run_etcd`.
: "${folder?}" "${size?}" "${space_mib?}" "${memory_mib?}" "${seconds?}" "${clean?}" "${owner=}"

log=$folder/log
unfit() { printf 'unfit %s\n' "$1"; exit 1; }
# has_failed WORD: prints the line of the log that shows why a program has ended.
has_failed() {
    reason=$(grep -m 1 -e '^Error: ' -e '^panic: ' -e '"level":"fatal"' -e '"level":"panic"' "$log" || tail -n 1 "$log")
    printf '%s %.20000s\n' "$1" "$reason"
    exit 1
}
require_room() {
    free=$(awk '/^MemAvailable:/ { print int($2 / 1024) }' /proc/meminfo)
    [ "${free:-0}" -ge "$memory_mib" ] || unfit "expected $memory_mib MiB of available memory, found ${free:-0} MiB"
    free=$(df -Pk "$folder" | awk 'END { print int($4 / 1024) }')
    [ "$free" -ge "$space_mib" ] || unfit "expected $space_mib MiB free in ${folder%/*}, found $free MiB"
}
# free_port: prints a port that nothing uses, below those of outgoing connections.
free_port() {
    port=$((20000 + $$ % 10000))
    while grep -qi ":$(printf %04x "$port") " /proc/net/tcp /proc/net/tcp6 2>/dev/null; do port=$((port + 1)); done
    echo "$port"
}
# begin FUNCTION: starts a program in the background. clean.sh waits for it.
begin() {
    : >"$log"
    "$1" >"$log" 2>&1 </dev/null &
    child=$!
    echo "$child" >"$folder/pid"
    deadline=$(($(date +%s) + seconds))
}
# is_running: after a short pause, whether that program still runs.
is_running() {
    [ "$(date +%s)" -lt "$deadline" ] || unfit "it took longer than etcd_snapshot_timeout ($seconds s)"
    sleep 0.1 2>/dev/null || sleep 1
    kill -0 "$child" 2>/dev/null
}

# serve CA CERTIFICATE KEY: does all of that.
serve() {
    find_programs
    # The programs' user only gets the inner folder, and root writes nothing there afterwards.
    attempt "$folder" mkdir -m 711 "$folder"
    finally "$clean"
    require_room
    mkdir "$folder/run" && cd "$folder/run" || exit
    printf %s "$1" >cacert.pem
    printf %s "$2" >cert.pem
    printf %s "$3" >key.pem
    timeout "$seconds" head -c "$size" >etcd.db
    [ "$(wc -c <etcd.db)" -eq "$size" ] || unfit 'the snapshot did not arrive completely'
    attempt "$folder" chown "$owner" ./* .
    begin run_tool
    while is_running; do :; done
    wait "$child" || has_failed restore
    rm -f etcd.db
    port=$(free_port)
    begin run_etcd
    # With zap, 3.4 does not log "ready to serve client requests". All releases log this line (embed/serve.go).
    until grep -q 'serving client traffic' "$log"; do is_running || has_failed start; done
    echo "port $port"
    timeout "$((seconds * 3))" cat >/dev/null
}
