# shellcheck shell=sh
# Runs a user's command, and prints "STATUS EXPIRED BYTES" and the end of its output.
# Variables: command; hundredths: its time limit; grace: seconds between SIGTERM and SIGKILL; kept: bytes of output.
#
# The command never writes to the SSH session. So a lost session does not end it halfway (SIGPIPE), and a daemon that it
# starts does not keep the session open. The time limit is enforced here, also without a session.
# shellcheck disable=SC2154

read_clock() {
    read -r now _ </proc/uptime
    now=${now%.*}${now#*.}
}

# Print the processes in the session $1, those in $2, and all their descendants: apt starts dpkg in another session.
family() {
    cat /proc/[0-9]*/stat 2>/dev/null | awk -v session="$1" -v earlier="$2" '
        BEGIN { split(earlier, pids); for (i in pids) was[pids[i]] }
        { pid = $1; sub(/.*\) /, "") }
        $1 != "Z" { parent[pid] = $2; if ($4 == session || pid in was) member[pid] }
        END {
            do {
                grown = 0
                for (pid in parent) if (!(pid in member) && parent[pid] in member) { member[pid]; grown = 1 }
            } while (grown)
            for (pid in member) printf "%s ", pid
        }'
}

# shellcheck disable=SC2086 # a list of numbers
end_command() {
    read -r session </proc/self/fd/5
    pids=$(family "$session" "")
    kill -TERM $pids
    while pids=$(family "$session" "$pids") && [ "$pids" ] && [ "$grace" -gt 0 ]; do
        sleep 1
        grace=$((grace - 1))
    done
    kill -KILL -"$session" $pids
}

watch_command() {
    read_clock
    end=$((now + hundredths))
    round=0
    while [ "$now" -lt "$end" ] || [ ! -s /proc/self/fd/5 ]; do
        sleep 1 7>&-
        round=$((round + 1))
        # Firewalls and jump hosts drop a silent connection. Only the subshell dies if the session is gone.
        [ $((round % 15)) -ne 0 ] || (echo >&7)
        # Free the disk space of output that is not kept.
        spare=$(($(wc -c </proc/self/fd/4) - kept))
        [ "$spare" -lt 1048576 ] || fallocate --punch-hole --length "$spare" /proc/self/fd/4
        read_clock
    done
    kill -USR1 $$
    end_command
}

for program in setsid awk mkfifo; do
    command -v "$program" >/dev/null || { echo "$program: not found" >&2; exit 127; }
done
folder=$(mktemp -d) || exit
# The output goes to a pipe, because `echo >/dev/stderr` would truncate a file. The pipe is first opened for both
# reading and writing, which does not block.
{ mkfifo "$folder/pipe" && printf '%s\n' "$command" >"$folder/command"; } || { rm -r "$folder"; exit 1; }
# shellcheck disable=SC2094
exec 3<>"$folder/pipe" 8<"$folder/pipe" 9>"$folder/pipe" 3>&- 4>>"$folder/output" 5>"$folder/pid" 6<"$folder/command"
rm -r "$folder"

cat <&8 >&4 2>/dev/null 9>&- &
recorder=$!
# Whatever still writes when the recorder has ended, such as a daemon, must neither block nor get SIGPIPE.
{
    while kill -0 "$recorder"; do sleep 1; done
    exec cat <&8
} >/dev/null 2>&1 4>&- 9>&- &

expired=0
trap expired=1 USR1
watch_command 7>&2 >/dev/null 2>&1 8<&- 9>&- &
watcher=$!

# The command is passed on stdin, because other users could read it in a process's arguments.
umask 022
# shellcheck disable=SC2016
(exec setsid /bin/sh -c 'echo $$ >&5; exec 5>&-; eval "exec </dev/null; $(cat)"' sh <&6 >&9 2>&9 4>&- 6<&- 8<&- 9>&-)
status=$?
exec 9>&-
[ "$expired" = 1 ] || kill "$watcher"
wait "$watcher"

# The recorder ends at once, unless a daemon has inherited the pipe.
{ sleep 2; kill "$recorder"; } >/dev/null 2>&1 8<&- &
limit=$!
wait "$recorder"
kill "$limit" 2>/dev/null
echo "$status $expired $(wc -c </proc/self/fd/4)"
tail -c "$kept" </proc/self/fd/4
