# shellcheck shell=sh
# Stops the program that supervise.sh has started in `folder`, with the command `kill`. The command is repeated, because
# the container may still be starting.
: "${folder?}" "${kill?}"

child=$(cat "$folder/pid" 2>/dev/null) tries=300
while eval "$kill" >/dev/null 2>&1; [ -n "$child" ] && [ "$tries" -gt 0 ]; do
    sleep 0.1 2>/dev/null || sleep 1
    kill -0 "$child" 2>/dev/null || break
    tries=$((tries - 1))
done
