# shellcheck shell=sh
# Filters etcd's log on stdin: prints the entries about lost peers and raised alarms.
: "${lost?}" "${reached?}" "${probed?}" "${raised?}"

# A failed probe is logged twice in five seconds. The first 200 since a peer was reached cover the time until it is lost.
milestones() {
    grep -F -e "$lost" -e "$reached" -e "$probed" -e "$raised" |
        awk -v reached="$reached" -v probed="$probed" '
            { peer = match($0, /peer-id": ?"[0-9a-f]+/) ? substr($0, RSTART, RLENGTH) : "" }
            index($0, reached) { probes[peer] = 0 }
            !index($0, probed) || probes[peer]++ < 200' |
        tail -n 2000
}
