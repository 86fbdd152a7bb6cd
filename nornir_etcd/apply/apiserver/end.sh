# shellcheck shell=sh
# Stops an API server with the command `terminate`, and waits until nothing listens on its `port` (hexadecimal).
# It needs ssh/uptime.sh.
: "${terminate?}" "${port?}" "${seconds?}"

eval "$terminate" || exit
until_=$(($(uptime_seconds) + seconds))
while grep -qE "^ *[0-9]+: [0-9A-F]+:$port [0-9A-F]+:0000 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null; do
    [ "$(uptime_seconds)" -lt "$until_" ] || break
    sleep 0.1 2>/dev/null || sleep 1
done
# Give the API server time to answer the requests in flight.
sleep 0.5 2>/dev/null || sleep 1
