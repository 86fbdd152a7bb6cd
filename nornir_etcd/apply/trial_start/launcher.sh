# shellcheck shell=sh
# Starts the etcd of a trial inside its unit. In some containers, systemd goes on if it cannot make a namespace. So this
# first makes sure that it is neither in the `host_network`, nor sees the member's `database`.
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
