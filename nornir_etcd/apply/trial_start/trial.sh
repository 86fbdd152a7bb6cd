# shellcheck shell=sh
# Runs and watches a trial start in its own `folder`. pod.sh or service.sh provides `prepare`, and the command `start`
# runs etcd. etcd has started when its log matches `ready`. This script needs supervise.sh.
# Exits with 0 if etcd has started and with 3 if it has exited, with its log on stdout. Exits with 5 if the member would
# fail in another way, with 6 if this host cannot show the start, and with 1 if the trial itself has broken. These
# three have their reason on stderr.
: "${folder?}" "${start?}" "${ready?}" "${log?}" "${seconds?}" "${new_ports?}"

would_fail() { printf '%s\n' "$1" >&2; exit 5; }
impossible() { printf '%s\n' "$1" >&2; exit 6; }
broken() { printf '%s\n' "$1" >&2; exit 1; }
time_is_over() { would_fail "etcd did not serve clients within $seconds s (etcd_health_timeout)"; }

try_start() {
    clean_up_at_exit
    why=$(mkdir "$folder" 2>&1) || broken "$why"
    prepare
    start_program "$start" "$seconds"
    # Wait a moment longer, because etcd may still fail on another port.
    ! await has_logged "$ready" || pause 0.1
    status=0
    is_running || status=3
    head -n 1000 "$log" | cut -c 1-4000
    for port in $new_ports; do
        [ "$status" != 0 ] || ! grep -qsE ":$(printf %04X "$port") 0+:0000 0A" /proc/net/tcp /proc/net/tcp6 ||
            impossible "it would also listen on port $port, which is in use on the host"
    done
    exit "$status"
}
