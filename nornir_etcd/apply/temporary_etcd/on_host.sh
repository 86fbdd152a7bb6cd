# shellcheck shell=sh
# Restores a snapshot of `size` bytes from stdin into a temporary etcd in `folder`. That etcd runs until stdin is closed
# or the time is over. The host needs `space_mib` and `memory_mib` free. The script prints one of these lines:
#   port NUMBER: etcd serves clients                    unfit REASON: this host cannot run the test restore
#   restore LINE: the tool has failed with this line    start LINE: etcd has failed with this line
# The upload may stall for `stall_seconds`. The tool and the start of etcd may take `seconds` each.
# host_scripts.py adds uptime.sh, and the functions `run_tool`, `run_etcd` and `find_programs`, which sets `owner`.
: "${folder?}" "${size?}" "${space_mib?}" "${memory_mib?}" "${stall_seconds?}" "${seconds?}" "${clean?}" "${newline?}" "${owner=}"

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
# free_port: prints an unused port below the range of ephemeral ports.
free_port() {
    port=$((20000 + $$ % 10000))
    while grep -qi ":$(printf %04x "$port") " /proc/net/tcp /proc/net/tcp6 2>/dev/null; do port=$((port + 1)); done
    echo "$port"
}
# read_frames: prints the compressed snapshot. Its end cannot be that of stdin, which stays open. So each frame follows a
# line with its length, and the length 0 marks the end. Unlike head, dd never reads more than it prints.
read_frames() {
    # shellcheck disable=SC2016 # the inner shell expands it
    read_frame='read -r length && [ "$length" -gt 0 ] && exec dd iflag=fullblock bs="$length" count=1'
    while timeout "$stall_seconds" sh -c "$read_frame" 2>/dev/null; do :; done
}
# begin FUNCTION: starts a program in the background. clean.sh waits for it.
begin() {
    : >"$log"
    "$1" >"$log" 2>&1 </dev/null &
    child=$!
    echo "$child" >"$folder/pid"
    deadline=$(($(uptime_seconds) + seconds))
    pauses=0
}
# is_running: pauses briefly, and succeeds if the program that `begin` has started still runs.
is_running() {
    [ "$(uptime_seconds)" -lt "$deadline" ] || unfit "it took longer than etcd_snapshot_timeout allows for its size ($seconds s)"
    pauses=$((pauses + 1))
    [ $((pauses % 50)) -ne 0 ] || echo >&2 # This shows the controller that the host still answers.
    sleep 0.1 2>/dev/null || sleep 1
    kill -0 "$child" 2>/dev/null
}

# serve CA CERTIFICATE KEY COMMAND: receives the snapshot, decompresses it with COMMAND, restores it, and runs etcd on the data.
serve() {
    find_programs
    # The user that runs the binaries only owns the inner folder, and root writes nothing there after handing it over.
    attempt "$folder" mkdir -m 711 "$folder"
    finally "$clean"
    require_room
    mkdir "$folder/run" && cd "$folder/run" || exit
    printf %s "$1" >cacert.pem
    printf %s "$2" >cert.pem
    printf %s "$3" >key.pem
    why=$(read_frames | eval "$4" 2>&1 >etcd.db) && [ "$(stat -c %s etcd.db)" -eq "$size" ] ||
        unfit "the snapshot did not arrive completely${why:+: ${why##*"$newline"}}"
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
