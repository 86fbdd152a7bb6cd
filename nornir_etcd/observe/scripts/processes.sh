# shellcheck shell=sh
# Lists the etcd processes in the host's own network, with their arguments, their environment and their service. A
# container with a network of its own counts as another host. boot.sh provides `unit_of` and `starter`.
: "${token?}"

network=$(readlink /proc/self/ns/net)
# The program's own file counts: a script that starts etcd may have the same name.
# shellcheck disable=SC2012,SC2013 # one process for all links; the lines have no spaces
for process in $(ls -l /proc/[0-9]*/exe 2>/dev/null | sed -nE 's|.* (/proc/[0-9]+)/exe -> .*/etcd[^/]*$|\1|p'); do
    [ "$(readlink "$process/ns/net")" = "$network" ] || continue
    program=$(readlink "$process/exe")
    printf '%s %s\n%s\n' "$token" "${process#/proc/}" "${program##*/}"
    tr '\000' '\n' <"$process/cmdline" | sed 's/^/word /'
    tr '\000' '\n' <"$process/environ" | grep -E '^ETCD_(NAME|PROXY|[A-Z_]*(URLS|FILE))=' | sed 's/^/variable /'
    unit=$(unit_of "$process")
    [ -z "$unit" ] || [ ! -d /run/systemd/system ] || starter "$unit"
done 2>/dev/null
exit 0
