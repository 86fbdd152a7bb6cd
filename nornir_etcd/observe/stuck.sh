# shellcheck shell=sh
# Shows why a process that runs may not answer: its open files, the connections to its port, and its waiting threads.
: "${pid?}" "${port?}"
proc=/proc/$pid

# Prints each thread that does not wait for work: its ID, state, context switches, kernel function, and its open file.
threads() {
    for task in "$proc"/task/*; do
        status=$(awk '$1 == "State:" { state = $2 } $1 ~ /ctxt_switches:$/ { count += $2 } END { print state, count }' "$task/status")
        function=$(cat "$task/wchan")
        case $status:$function in R* | [SI]*futex* | [SI]*poll* | [SI]*sleep* | [SI]*:0 | [SI]*:) continue ;; esac
        descriptor=-1
        read -r _ descriptor _ <"$task/syscall"
        echo "thread ${task##*/} $status ${function:-0} $(readlink "$proc/fd/$((descriptor))" | tr -d '\n')"
    done
}
# Prints the number of connections to the port, and the client with most of them: a local process, or else an address.
clients() {
    ss -Htnp state established "( sport = :$port or dport = :$port )" | sed 's/\[::ffff:\([0-9.]*\)\]/\1/g' | awk -v port=":$port\$" '
        $3 ~ port { ends[++total] = $4; next }
        match($0, /"[^"]*",pid=[0-9]+/) { owner[$3] = substr($0, RSTART, RLENGTH) }
        END {
            for (number in ends) {
                client = ends[number]
                if (client in owner) client = owner[client]; else sub(/:[0-9]+$/, "", client)
                if (++count[client] > count[top]) top = client
            }
            if (total) print "client", total, count[top], top
        }'
}

[ -d "$proc/fd" ] || exit 1
{
    awk '/^Max open files/ { print "limit", $4 }' "$proc/limits"
    echo "files $(find "$proc/fd" -mindepth 1 -maxdepth 1 | wc -l)"
    ss -Hltn "sport = :$port" | awk '{ waiting += $2 } END { if (NR) print "waiting", waiting }'
    clients
    events=$(sed -n 's/^0:://p' "$proc/cgroup")/cgroup.events
    ! grep -qx 'frozen 1' "/sys/fs/cgroup$events" "/sys/fs/cgroup/unified$events" || echo frozen
    # A thread is only stuck if it has not run between two looks.
    before=$(threads)
    [ -z "$before" ] || { sleep 1; threads | grep -Fx -e "$before"; }
} 2>/dev/null
exit 0
