# shellcheck shell=sh
# Runs and watches a trial start in its own `folder`. pod.sh or service.sh provides `prepare`, and the command `start`
# runs etcd. etcd has started when its log matches `ready`. `clean` stops etcd and removes the folder. This script needs
# ssh/finally.sh and ssh/uptime.sh.
# Exits with 0 if etcd has started and with 3 if it has exited, with its log on stdout. Exits with 5 if the member would
# fail in another way, and with 1 if there is no result, with the reason on stderr.
: "${folder?}" "${start?}" "${ready?}" "${clean?}" "${seconds?}" "${new_ports?}"

would_fail() { printf '%s\n' "$1" >&2; exit 5; }
no_result() { printf '%s\n' "$1" >&2; exit 1; }
# pause SECONDS: prints a line and sleeps. If the controller is gone, printing ends the script with SIGPIPE.
pause() { echo; sleep "$1" 2>/dev/null || sleep 1; }
is_running() { kill -0 "$runtime" 2>/dev/null; }

try_start() {
    finally "$clean"
    why=$(mkdir "$folder" 2>&1) || no_result "$why"
    prepare
    : >"$folder/log"
    # The runtime's client removes the container at its end, so it must outlive this script.
    # shellcheck disable=SC2016,SC2154 # that shell expands it; finally.sh sets `detach`
    $detach sh -c 'echo $$ >"$1" && eval "$2"' trial "$folder/pid" "$start" </dev/null >"$folder/log" 2>&1 &
    runtime=$!
    until_=$(($(uptime_seconds) + seconds))
    while is_running && ! grep -qE "$ready" "$folder/log"; do
        [ "$(uptime_seconds)" -lt "$until_" ] || would_fail "etcd did not serve clients within $seconds s (etcd_health_timeout)"
        pause 0.1
    done
    # Wait a moment longer, because etcd may still fail on another port.
    ! is_running || pause 0.1
    status=0
    is_running || status=3
    head -n 1000 "$folder/log" | cut -c 1-4000
    for port in $new_ports; do
        [ "$status" != 0 ] || ! grep -qsE ":$(printf %04X "$port") 0+:0000 0A" /proc/net/tcp /proc/net/tcp6 ||
            no_result "it would also listen on port $port, which is in use on the host"
    done
    exit "$status"
}
