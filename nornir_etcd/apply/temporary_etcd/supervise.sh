# shellcheck shell=sh
# Starts and watches a temporary etcd, or one of its tools, with the log and the process ID in `folder`. The command
# `clean` stops it. A script that uses these functions defines `time_is_over`, which must exit.
# supervise.py adds finally.sh and uptime.sh.
: "${folder?}" "${clean?}"

log=$folder/log

# clean_up_at_exit: makes sure that `clean` runs, even if the script is killed. Call it before `start_program`.
clean_up_at_exit() { finally "$clean"; }

# start_program COMMAND SECONDS: starts a command in the background, with a time limit for `await`. The command gets a
# session of its own: a runtime's client removes the container at its end, so it must outlive this script.
start_program() {
    rm -f "$folder/pid"
    : >"$log"
    # shellcheck disable=SC2016,SC2154 # that shell expands it; finally.sh sets `detach`
    $detach sh -c 'echo $$ >"$1" && eval "$2"' nornir-etcd "$folder/pid" "$1" </dev/null >"$log" 2>&1 &
    child=$!
    deadline=$(($(uptime_seconds) + $2))
}
is_running() { kill -0 "$child" 2>/dev/null; }
has_logged() { grep -qE "$1" "$log"; }

# await CONDITION...: waits until a command succeeds. Returns 1 if the program exits first.
await() {
    shown=$(uptime_seconds)
    until "$@"; do
        is_running || return 1
        now=$(uptime_seconds)
        [ "$now" -lt "$deadline" ] || time_is_over
        [ "$now" = "$shown" ] || show_progress
        shown=$now
        pause 0.1
    done
}
# await_success: waits until the program has exited, and returns its exit status.
await_success() {
    await false
    wait "$child"
}
# stop_program: runs `clean` now, and succeeds if the program has ended.
stop_program() { sh -c "$clean" && ! is_running; }

# show_progress: tells the controller that the host still works. If the controller is gone, SIGPIPE ends the script.
show_progress() { echo >&2; }
# pause SECONDS: sleeps. Some builds of busybox only take whole seconds.
pause() { sleep "$1" 2>/dev/null || sleep 1; }

# exit_reason: prints the line of the log that shows why the program has exited.
exit_reason() { grep -m 1 -e '^Error: ' -e '^panic: ' -e '"level":"fatal"' -e '"level":"panic"' "$log" || tail -n 1 "$log"; }
