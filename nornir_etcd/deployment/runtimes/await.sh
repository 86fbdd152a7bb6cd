# shellcheck shell=sh
# Waits for containers. The runtime's own script provides `ids` and `find_startable`.

# read_clock: stores the hundredths of a second since boot in `now`. Unlike `date`, it starts no process.
read_clock() {
    read -r now _ </proc/uptime
    now=$((${now%.*} * 100 + 1${now#*.} - 100))
}

# rest_until END: sleeps after a query that began at `now`, or returns 1 if END has passed. A slow answer means a busy
# host, where further queries delay the container. So it sleeps four times as long as the query took, 0.2 to 5 s.
rest_until() {
    asked=$now
    read_clock
    [ "$now" -lt "$1" ] || return
    rest=$(((now - asked) * 4))
    [ "$rest" -le 500 ] || rest=500
    [ "$rest" -le $(($1 - now)) ] || rest=$(($1 - now))
    [ "$rest" -ge 20 ] || rest=20
    sleep "$((rest / 100)).$((rest / 10 % 10))" 2>/dev/null || sleep $((rest / 100 + 1))
    read_clock
}

# await_container NAME SECONDS KNOWN: exits with 0 as soon as there is a container whose ID is not in KNOWN, or with 1
# after the given time.
await_container() {
    read_clock
    until_=$((now + $2 * 100))
    while :; do
        for id in $(ids "$1" | head -n 50); do
            case " $3 " in *" $id "*) ;; *) exit 0 ;; esac
        done
        rest_until "$until_" || exit 1
    done
}

# await_stop NAME SECONDS: exits with 0 as soon as no container with that name runs or can be started again, or with 1
# after SECONDS.
await_stop() {
    read_clock
    until_=$((now + $2 * 100))
    set -f
    while :; do
        find_startable "$1"
        [ -n "$still" ] || exit 0
        rest_until "$until_" || break
    done
    printf '%s\n' "$still" >&2
    exit 1
}
