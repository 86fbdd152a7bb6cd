# shellcheck shell=sh
# Restores a snapshot of `size` bytes from stdin into a temporary etcd in `folder`. That etcd runs until stdin is closed
# or the time is over. The host needs `space_mib` and `memory_mib` free. The script prints one of these lines:
#   port NUMBER: etcd serves clients                    unfit REASON: this host cannot run the test restore
#   restore LINE: the tool has failed with this line    start LINE: etcd has failed with this line
# The upload may stall for `stall_seconds`. The tool and the start of etcd may take `seconds` each.
# host_scripts.py adds supervise.sh, the commands `run_tool` and `run_etcd`, and `find_programs`, which sets `owner`.
: "${folder?}" "${size?}" "${space_mib?}" "${memory_mib?}" "${stall_seconds?}" "${seconds?}" "${newline?}" "${owner=}"
: "${run_tool?}" "${run_etcd?}"

unfit() { printf 'unfit %s\n' "$1"; exit 1; }
# has_failed WORD: prints the line of the log that shows why a program has ended.
has_failed() {
    printf '%s %.20000s\n' "$1" "$(exit_reason)"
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
time_is_over() { unfit "it took longer than etcd_snapshot_timeout allows for its size ($seconds s)"; }

# serve CA CERTIFICATE KEY COMMAND: receives the snapshot, decompresses it with COMMAND, restores it, and runs etcd on the data.
serve() {
    find_programs
    # The user that runs the binaries only owns the inner folder, and root writes nothing there after handing it over.
    attempt "$folder" mkdir -m 711 "$folder"
    clean_up_at_exit
    require_room
    mkdir "$folder/run" && cd "$folder/run" || exit
    printf %s "$1" >cacert.pem
    printf %s "$2" >cert.pem
    printf %s "$3" >key.pem
    why=$(read_frames | eval "$4" 2>&1 >etcd.db) && [ "$(stat -c %s etcd.db)" -eq "$size" ] ||
        unfit "the snapshot did not arrive completely${why:+: ${why##*"$newline"}}"
    attempt "$folder" chown "$owner" ./* .
    start_program "$run_tool" "$seconds"
    await_success || has_failed restore
    rm -f etcd.db
    port=$(free_port)
    export port
    start_program "$run_etcd" "$seconds"
    # With zap, 3.4 does not log "ready to serve client requests". All releases log this line (embed/serve.go).
    await has_logged 'serving client traffic' || has_failed start
    echo "port $port"
    timeout "$((seconds * 3))" cat >/dev/null
}
