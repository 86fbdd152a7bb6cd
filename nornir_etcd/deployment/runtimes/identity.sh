# shellcheck shell=sh disable=SC3013,SC3067 # dash and busybox have -ef and -O
# Decides which process on a host is the member, the API server or the kubelet. No other script searches for processes.
#
# Any user and any Pod can start a process with the same name and arguments, so a name only yields candidates. The proof
# is something that an impostor cannot have: the lock on the member's database, a system unit, the container of a static
# Pod, or full root privileges. Functions take and print process IDs. static_pods.sh provides `container_pids`.

# list_links PATH...: lists links with a single `ls`. A line break in a link's target could forge a line about another
# process, so -q hides it. busybox always hides it, and has no such option.
list_links() { if ls -dq / >/dev/null 2>&1; then ls -lq "$@"; else ls -l "$@"; fi; }
# candidates_named NAME: prints the processes with that name. Any of them may be an impostor.
candidates_named() {
    # shellcheck disable=SC2013 # the lines have no spaces
    for candidate in $(grep -lx "$1" /proc/[0-9]*/comm 2>/dev/null); do
        candidate=${candidate#/proc/}
        echo "${candidate%/comm}"
    done
}
# may_run NAME: whether any process has that name. Only a negative answer is reliable.
may_run() { [ -n "$(candidates_named "$1")" ]; }
# etcd_candidates: prints the processes of a program such as etcd or etcd-events, but not of a script with such a name.
etcd_candidates() {
    list_links /proc/[0-9]*/exe 2>/dev/null |
        sed -nE '/\/etcd[cu]tl[^\/]*$/d; s|^[^/]* /proc/([0-9]+)/exe -> .*/etcd[^/]*$|\1|p'
}
# those TEST [ARGUMENT]: reads processes, and prints those for which `TEST PID ARGUMENT` holds.
those() { while read -r tested; do [ -z "$tested" ] || ! "$1" "$tested" "${2-}" </dev/null || echo "$tested"; done; }
# only: reads process IDs, and prints the ID if there is exactly one. Otherwise it returns 1.
only() { read -r single && [ -n "$single" ] && ! read -r _ && echo "$single"; }

# database_holder FILE: prints the process that works on a database. bbolt opens it for writing, and locks it (flock).
# A reader can lock it too, so both are required. On btrfs, /proc/locks has another device than stat: it is not compared.
database_holder() {
    [ -f "$1" ] || return
    awk -v inode=":$(stat -L -c %i "$1")\$" '$2 == "FLOCK" && $4 == "WRITE" && $6 ~ inode && !seen[$5]++ { print $5 }' \
        /proc/locks | those writes_to "$1" | only
} 2>/dev/null
# writes_to PID FILE: whether a process has a file open for writing, under any path.
writes_to() (
    set +f
    for link in "/proc/$1"/fd/*; do
        [ "$link" -ef "$2" ] || continue
        case $(stat -c %A "$link") in l?w*) exit 0 ;; esac
    done
    exit 1
)

# unit_of PID: prints the system service that a process belongs to. Only slices may be above the service's cgroup,
# because users and containers can name the cgroups below their own as they like. If the host is itself a container, all
# cgroups are below the cgroup of its init process.
unit_of() {
    awk -F : '($2 == "name=systemd" || $2 == "") && !seen[NR == FNR]++ {
        sub(/^[^:]*:[^:]*:/, "")
        if (NR == FNR) { sub(/\/(init\.scope)?$/, ""); top = $0; next }
        if (index($0, top "/") != 1) next
        path = substr($0, length(top) + 1)
        if (path ~ "^(/[^/]*[.]slice)*/[^/]*[.]service$") { sub(/.*\//, "", path); print path }
    }' /proc/1/cgroup "/proc/$1/cgroup" 2>/dev/null
}
is_in_unit() { [ -n "$2" ] && [ "$(unit_of "$1")" = "$2" ]; }
# is_in_containers PID PIDS: whether a process is in the container of one of these processes.
is_in_containers() {
    for first in $2; do [ ! "/proc/$1/ns/mnt" -ef "/proc/$first/ns/mnt" ] || return 0; done
    return 1
}
# is_outside_pods PID: whether a process is outside all Pods created through the API, whose cgroups contain a UUID.
is_outside_pods() { [ "$(pods_above "$1")" = "$(pods_above 1)" ]; }
pods_above() { grep -oE 'pod[0-9a-f]{8}[-_]' "/proc/$1/cgroup" 2>/dev/null; }
# shares PID KIND: whether a process is in the host's namespace of a kind, such as `net`.
shares() { [ ! -e "/proc/self/ns/$2" ] || [ "/proc/$1/ns/$2" -ef "/proc/self/ns/$2" ]; }
has_host_files() { [ "/proc/$1/root" -ef / ]; }
# has_our_user PID: whether a process has the user of this script, root. Anybody can start a setuid program as root.
has_our_user() { [ -O "/proc/$1" ] && [ -e "/proc/$1/exe" ] && [ ! -u "/proc/$1/exe" ] && shares "$1" user; }
# is_privileged PID: whether a process is root on the host, or in a container that is no Pod and has CAP_SYS_ADMIN
# (bit 21), as the kubelet of RKE.
is_privileged() {
    has_our_user "$1" && shares "$1" net && shares "$1" pid || return
    has_host_files "$1" || { is_outside_pods "$1" && grep -qE '^CapEff:.*[2367abef].{5}$' "/proc/$1/status"; }
}
# is_started_by_root PID: whether a process is root on the host, or in a container that only root can have made.
is_started_by_root() {
    if has_host_files "$1"; then has_our_user "$1"; else shares "$1" user && is_outside_pods "$1"; fi
}

# Each of the next three functions prints the etcd that its name describes, or returns 1 if there is not exactly one.
unit_etcd() { etcd_candidates | those is_in_unit "$1" | only; }
static_pod_etcd() { etcd_candidates | those is_in_containers "$(container_pids etcd)" | those shares net | only; }
# member_etcd DATABASE [FUNCTION ARGUMENT]: prints the process that holds DATABASE. Otherwise it calls FUNCTION, which
# finds a member whose data was moved or deleted while it ran.
member_etcd() { database_holder "$1" || { shift && [ $# -gt 0 ] && "$@"; }; }

# daemon_pids NAME: prints the processes of a daemon such as the kubelet: those in the unit of that name, or else those
# with all rights of root.
daemon_pids() {
    daemons=$(candidates_named "$1")
    in_unit=$(echo "$daemons" | those is_in_unit "$1.service")
    if [ -n "$in_unit" ]; then echo "$in_unit"; else echo "$daemons" | those is_privileged; fi
}
# apiserver_pids: prints the API servers in static Pods or, without any, those that run as daemons.
apiserver_pids() {
    candidates_named kube-apiserver | those is_in_containers "$(container_pids kube-apiserver)" | those shares net |
        grep . || daemon_pids kube-apiserver
}

# beside_program PID NAME: prints the host path of the binary NAME in the same folder as a process's binary. Other users
# may be able to write to that folder, so the file must belong to root or to the owner of the running binary.
beside_program() (
    running=$(readlink "/proc/$1/exe") || exit
    path=${running%/*}/$2
    has_host_files "$1" || path=/proc/$1/root$path
    [ -f "$path" ] || exit
    case $(stat -c %u "$path") in 0 | "$(stat -L -c %u "/proc/$1/exe")") printf '%s\n' "$path" ;; *) exit 1 ;; esac
)
