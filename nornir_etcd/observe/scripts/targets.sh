# shellcheck shell=sh
# Shows an etcd with the TCP sockets on which it listens, whatever their ports. processes.sh provides `show_flags`.

# holders: prints the IDs of the processes in the output of `ports` (listeners.sh).
holders() { sed -n 's/^owner \([0-9]*\)|.*/\1/p'; }
# show_sockets PROCESS: prints the sockets of a process below /proc, and then the process.
show_sockets() {
    [ -d "$1/fd" ] || return 0
    # shellcheck disable=SC2012 # one process for all links
    {
        ls -l "$1/fd" | sed -nE 's/.*socket:\[([0-9]+)\]$/\1/p'
        grep -h ':0000 0A ' "$1/net/tcp" "$1/net/tcp6"
    } 2>/dev/null | awk 'NF == 1 { own[$1]; next } $10 in own'
    show_flags "$1" 2>/dev/null
    return 0
}
