# shellcheck shell=sh
# Starts the etcd of a trial inside its unit. In some containers, systemd continues if it cannot create a namespace. So
# this script first checks that it is outside the `host_network`, and cannot see the member's `database`.
: "${host_network?}" "${database?}" "${scratch?}" "${config?}" "${program?}" "${installed?}" "${exports?}"

launch_alone() {
    network=$(readlink /proc/self/ns/net)
    if [ -z "$network" ] || [ "$network" = "$host_network" ] || [ -e "$database" ]; then
        echo 'systemd cannot isolate a unit on this host'
        exit
    fi
    printf %s "$config" >"$scratch/config" || exit
    set -- "${installed:-$program}" "$@"
    echo 'trial: began'
    (eval "$exports"; exec "$@") </dev/null
    echo "trial: exit status $?"
}
