# shellcheck shell=sh
# Shows one etcd with the TCP sockets on which it listens, whatever their ports. processes.sh provides `show_process`.
: "${pid?}"

[ -d "/proc/$pid/fd" ] || exit 0
# shellcheck disable=SC2012 # one process for all links
{
    ls -l "/proc/$pid/fd" | sed -nE 's/.*socket:\[([0-9]+)\]$/\1/p'
    grep -h ':0000 0A ' "/proc/$pid/net/tcp" "/proc/$pid/net/tcp6"
} 2>/dev/null | awk 'NF == 1 { own[$1]; next } $10 in own'
show_process "/proc/$pid" 2>/dev/null
exit 0
