# shellcheck shell=sh
# Chooses which etcd process of a host to adopt. No inventory names its database or unit yet, so the usual paths are
# assumed, and identity.sh verifies the process. `manifest` is the usual path of the static Pod, and `port` is the
# client port in hexadecimal.
: "${manifest?}" "${usual_unit?}" "${port?}"

# client_addresses PID: prints the addresses at which a process listens on the client port, as in /proc/net/tcp.
client_addresses() {
    {
        list_links "/proc/$1/fd" | sed -nE 's/^[^/]* -> socket:\[([0-9]+)\]$/\1/p'
        grep -hE ":$port [0:]+ 0A " "/proc/$1/net/tcp" "/proc/$1/net/tcp6"
    } 2>/dev/null | awk 'NF == 1 { own[$1]; next } $10 in own { print $2 }'
}
serves_clients() { client_addresses "$1" | grep -q .; }
serves_other_hosts() { client_addresses "$1" | grep -qvE '^(......7F|0{24}01000000):'; }
is_of_the_system() { is_started_by_root "$1" || unit_of "$1" | grep -q etcd; }

# manifest_etcd: prints the process with the database in a folder that the manifest names. This needs no runtime.
manifest_etcd() {
    sed 's/#.*//' "$manifest" 2>/dev/null | grep -oE '/[A-Za-z0-9_./-]+' | sort -u |
        while read -r folder; do database_holder "$folder/member/snap/db"; done | sort -u | only
}
# is_expected_elsewhere: whether a manifest or an enabled unit should run the host's etcd. Other processes are then not
# trusted, because any user can take the port while that etcd is stopped.
is_expected_elsewhere() { [ -f "$manifest" ] || systemctl --quiet is-enabled "${usual_unit##*/}" 2>/dev/null; }

# chosen_etcd PIDS: prints which of these processes on the client port is the host's member; nothing if that is unclear.
chosen_etcd() {
    [ -n "$1" ] || return 0
    { manifest_etcd || static_pod_etcd; } | grep -xF -e "$1" && return
    possible=$(echo "$1" | those is_of_the_system)
    [ -n "$possible" ] || is_expected_elsewhere || { echo "$1" | those is_outside_pods | only; return; }
    echo "$possible" | only ||
        echo "$possible" | those serves_other_hosts | only ||
        echo "$possible" | those is_in_unit "${usual_unit##*/}" | only
}
