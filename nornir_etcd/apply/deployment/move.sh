# shellcheck shell=sh
# Stops etcd in one form of deployment, so that it can start in the other one. `ports` has etcd's ports as the kernel
# lists them.
: "${ports?}"

listens() { grep -qE "^ *[0-9]+: [0-9A-F]+:($ports) [0-9A-F]+:0000 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null; }
# await_ports FORM: the other form could not start beside a process that still listens.
await_ports() {
    for _ in 1 2 3 4 5 6 7 8 9 10; do listens || return 0; sleep 1; done
    fail "$1" 'is stopped, and another process listens on the ports of etcd'
}

# keep FILE KEPT: gives a file a second name. On another file system, that is a copy.
keep() { [ ! -e "$1" ] || ln -f "$1" "$2" 2>/dev/null || duplicate "$1" "$2"; }
# put_back KEPT FILE
put_back() { [ -e "$2" ] || ln "$1" "$2" 2>/dev/null || duplicate "$1" "$2"; }

# leave_pod MANIFEST UNIT AWAITING: the kubelet stops the Pod if its manifest is gone. From then on, the host starts with
# the service. AWAITING is a script that waits until the Pod has stopped.
leave_pod() {
    attempt "$2" systemctl daemon-reload
    attempt "$2" systemctl --quiet enable "$2"
    attempt "$1" rm -f "$1"
    (eval "$3") || exit 1
    await_ports "$1"
}
# leave_service UNIT: the service stays enabled, so the host starts with it until there is a manifest.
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
    attempt "$condition" systemctl daemon-reload
}
