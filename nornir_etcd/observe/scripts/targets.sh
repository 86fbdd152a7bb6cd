# shellcheck shell=sh
# Shows the TCP sockets on which an etcd listens, whatever their ports.

# sockets_of PID SOCKETS: prints those lines of `listening_sockets` (listeners.sh) that belong to a process.
sockets_of() {
    # shellcheck disable=SC2012 # one process for all links
    {
        ls -l "/proc/$1/fd" | sed -nE 's/.*socket:\[([0-9]+)\]$/\1/p'
        printf '%s\n' "$2"
    } 2>/dev/null | awk 'NF == 1 { own[$1]; next } $10 in own'
}
