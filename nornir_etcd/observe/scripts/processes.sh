# shellcheck shell=sh
# Lists the etcd processes in the host's own network, with their arguments, their environment and their service. A
# container with a network of its own counts as another host. boot.sh provides `unit_of` and `starter`.
: "${token?}"

network=$(readlink /proc/self/ns/net)
# shellcheck disable=SC2013 # the lines have no spaces
for comm in $(grep -lx etcd /proc/[0-9]*/comm 2>/dev/null); do
    process=${comm%/comm}
    [ "$(readlink "$process/ns/net")" = "$network" ] || continue
    printf '%s %s\n' "$token" "${process#/proc/}"
    tr '\000' '\n' <"$process/cmdline" | sed 's/^/word /'
    tr '\000' '\n' <"$process/environ" | grep -E '^ETCD_(NAME|PROXY|[A-Z_]*(URLS|FILE))=' | sed 's/^/variable /'
    unit=$(unit_of "$process")
    [ -z "$unit" ] || [ ! -d /run/systemd/system ] || starter "$unit"
done 2>/dev/null
exit 0
