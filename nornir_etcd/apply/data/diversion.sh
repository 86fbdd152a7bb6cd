# shellcheck shell=sh
# Diverts a member's clients to the other members. `sockets` is the filter with which ss selects its client port.
: "${sockets?}"
set -f

# shellcheck disable=SC2086 # the words of a filter
clients() { ss -Htn state established $sockets | awk '{ print $4 }'; }

# list: prints the clients, or fails with the name of a missing tool.
list() {
    for tool in nft ss; do command -v "$tool" >/dev/null || { echo "$tool"; return 1; }; done
    clients
}

# divert: refuses new connections with the nftables `rules`, and closes the connections in `known`. Newer connections
# stay open, because the controller's is among them. Prints `diverted`, or the reason for a failure. The rules are
# removed when stdin is closed, or after `seconds` at the latest.
divert() {
    : "${rules?}" "${table?}" "${known?}" "${seconds?}"
    finally "! nft list table inet $table || nft delete table inet $table"
    why=$(printf '%s\n' "$rules" | nft -f - 2>&1) || { printf '%s\n' "$why" | head -n 1; return; }
    others=$sockets
    for client in $(clients | grep -vxF -e "$known"); do others="$others and not dst $client"; done
    for _ in 1 2 3; do # ss gives up at its first error, while connections come and go
        # shellcheck disable=SC2086 # the words of a filter
        why=$(ss -K -t state established $others 2>&1 >/dev/null | head -n 1)
        clients | grep -qxF -e "$known" || break
    done
    if clients | grep -qxF -e "$known"; then
        echo "ss -K did not close the connections: ${why:-the kernel needs CONFIG_INET_DIAG_DESTROY}"
        return
    fi
    echo diverted
    timeout "$seconds" cat >/dev/null
}
