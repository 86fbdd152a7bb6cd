# shellcheck shell=sh
# Stops etcd in one deploy mode, so that it can start in the other mode. `ports` is a pattern for etcd's ports, in
# hexadecimal as in /proc/net/tcp.
: "${ports?}"

listens() { grep -qE "^ *[0-9]+: [0-9A-F]+:($ports) [0-9A-F]+:0000 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null; }
# await_ports NAME: waits until etcd's ports are free, which the new mode needs. NAME is the stopped manifest or unit.
await_ports() {
    for _ in 1 2 3 4 5 6 7 8 9 10; do listens || return 0; sleep 1; done
    fail "$1" 'is stopped, and another process listens on the ports of etcd'
}

link() { ln "$@" 2>/dev/null && persist "${3%/*}/"; }
# keep FILE KEPT: creates KEPT as a hard link to FILE, or as a copy on another file system.
keep() { [ ! -e "$1" ] || link -f "$1" "$2" || duplicate "$1" "$2"; }
# put_back KEPT FILE: creates FILE from KEPT in the same way, unless FILE exists.
put_back() { [ -e "$2" ] || link -- "$1" "$2" || duplicate "$1" "$2"; }
# archive FILE ARCHIVED: moves a manifest or unit to where it starts nothing.
archive() { [ ! -e "$1" ] || rename "$1" "$2"; }

# leave_pod MANIFEST UNIT AWAITING: removes the manifest, so that the kubelet stops the Pod. From then on, a reboot
# starts the service. AWAITING is a script that waits until the Pod has stopped.
leave_pod() {
    attempt "$2" systemctl --quiet enable --no-reload "$2"
    attempt "$2" systemctl daemon-reload
    persist /etc/systemd/system/*.wants
    attempt "$1" rm -f "$1"
    persist "${1%/*}/"
    (eval "$3") || exit 1
    await_ports "$1"
}
# leave_service UNIT: stops the service. It stays enabled, so a reboot starts it as long as there is no manifest.
leave_service() {
    attempt "$1" systemctl daemon-reload
    [ "$(systemctl show --property=LoadState --value "$1")" != loaded ] || attempt "$1" systemctl stop "$1"
    await_ports "$1"
}
# finish CONDITION FILE...: removes the files, and the drop-in with the condition.
finish() {
    condition=$1; shift
    attempt "$condition" rm -f "$@" "$condition"
    rmdir "${condition%/*}" 2>/dev/null
    persist "${condition%/*/*}"
    attempt "$condition" systemctl daemon-reload
}
