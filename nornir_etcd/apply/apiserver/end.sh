# shellcheck shell=sh
# Waits for an API server that has got SIGTERM. `port` is its port, in hexadecimal. It needs ssh/uptime.sh.
: "${port?}" "${seconds?}"

# drain: waits until nothing listens on the port, and the requests in flight are answered. Returns 1 after `seconds`.
drain() {
    until_=$(($(uptime_seconds) + seconds))
    while grep -qE "^ *[0-9]+: [0-9A-F]+:$port [0-9A-F]+:0000 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null; do
        [ "$(uptime_seconds)" -lt "$until_" ] || return 1
        sleep 0.1 2>/dev/null || sleep 1
    done
    sleep 0.5 2>/dev/null || sleep 1
}
