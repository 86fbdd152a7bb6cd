# shellcheck shell=sh
# Finds the processes that listen on etcd's ports: `ports` prints sockets and owners. It needs identity.sh.
: "${hex_ports?}"

# listening_sockets: prints all TCP sockets that listen. The kernel takes 20 ms for this, even if there are few.
listening_sockets() { grep -hE '^ *[0-9]+: [0-9A-F:]+ [0-9A-F]+:0000 0A ' /proc/net/tcp /proc/net/tcp6 2>/dev/null; }
on_etcd_ports() { grep -E "^ *[0-9]+: [0-9A-F]+:($hex_ports) "; }
# holders: prints the IDs of the processes in the output of `ports`.
holders() { sed -n 's/^owner \([0-9]*\)|.*/\1/p'; }
# ports SOCKETS: prints those lines of `listening_sockets` that have etcd's ports, and their owners.
ports() {
    [ -r /proc/net/tcp ] || return 2
    listening=$(printf '%s\n' "$1" | on_etcd_ports)
    [ -n "$listening" ] || return 0
    printf '%s\n' "$listening"
    inodes=
    either=
    while read -r _ _ _ _ _ _ _ _ _ inode _; do inodes="$inodes $inode" either=$either${either:+|}$inode; done <<END
$listening
END
    set -- /dev/null
    # Listing the open files of all processes is slow, so the processes named etcd are tried first.
    for pid in $(candidates_named etcd); do set -- "$@" "/proc/$pid/fd"; done
    found=$(held "$either" "$@")
    for inode in $inodes; do
        case $found in *"socket $inode "*) ;; *) found=$(held "$either" /proc/[0-9]*/fd); break ;; esac
    done
    printf '%s\n' "$found"
    owners=
    for word in $found; do
        case $word$owners in
            /proc/*" $word "*) ;;
            /proc/*) owner "${word%/fd:}"; owners="$owners $word " ;;
        esac
    done
    for inode in $inodes; do
        # If a socket has no owner, its process may have exited, as in a crash loop. Then list the sockets again.
        case $found in *"socket $inode "*) ;; *) echo later; listening_sockets | on_etcd_ports; break ;; esac
    done
    return 0
}
held() {
    sockets=$1
    shift
    list_links "$@" 2>/dev/null |
        sed -nE "/^\/proc\//h; /^[^\/]* -> socket:\[($sockets)\]\$/{s/.*:\[([0-9]+)\]\$/socket \1/; G; s/\n/ /; p;}"
}
owner() {
    read -r name <"$1/comm" || return 0
    groups='' user=''
    while read -r line; do groups="$groups $line"; done <"$1/cgroup"
    while read -r key value _; do [ "$key" != Uid: ] || user=$value; done <"$1/status"
    printf 'owner %s|%s|%s|%s\n' "${1#/proc/}" "$user" "$name" "$groups"
}
# names_of PID...: prints the names of those processes that still exist.
names_of() {
    for pid; do ! read -r comm <"/proc/$pid/comm" || printf '/proc/%s/comm:%s\n' "$pid" "$comm"; done 2>/dev/null
}
