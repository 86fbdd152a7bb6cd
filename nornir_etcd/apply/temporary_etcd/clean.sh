# shellcheck shell=sh
# Ends the etcd of a rehearsal with the command `kill`, and removes its `copy`. Its container may only just be starting.
: "${copy?}" "${kill?}"

runtime=$(cat "$copy/pid" 2>/dev/null) tries=300
while eval "$kill" >/dev/null 2>&1; [ -n "$runtime" ] && [ "$tries" -gt 0 ]; do
    sleep 0.1 2>/dev/null || sleep 1
    kill -0 "$runtime" 2>/dev/null || break
    tries=$((tries - 1))
done
rm -rf "$copy"
