# shellcheck shell=sh
# Filters etcd's log on stdin: prints the entries about lost peers and raised alarms.
: "${lost?}" "${reached?}" "${probed?}" "${raised?}"

# etcd logs a failed probe twice in five seconds. Only the first 200 after a peer was last reached are printed: they
# cover the time until etcd logs the peer as lost.
milestones() {
    grep -F -e "$lost" -e "$reached" -e "$probed" -e "$raised" |
        awk -v reached="$reached" -v probed="$probed" '
            { peer = match($0, /peer-id": ?"[0-9a-f]+/) ? substr($0, RSTART, RLENGTH) : "" }
            index($0, reached) { probes[peer] = 0 }
            !index($0, probed) || probes[peer]++ < 200' |
        tail -n 2000
}
