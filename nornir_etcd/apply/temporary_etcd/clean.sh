# shellcheck shell=sh
# Stops a temporary etcd with the command `kill`, and removes its folder `copy`. The command is repeated, because the
# container may still be starting.
: "${copy?}" "${kill?}"

runtime=$(cat "$copy/pid" 2>/dev/null) tries=300
while eval "$kill" >/dev/null 2>&1; [ -n "$runtime" ] && [ "$tries" -gt 0 ]; do
    sleep 0.1 2>/dev/null || sleep 1
    kill -0 "$runtime" 2>/dev/null || break
    tries=$((tries - 1))
done
rm -rf "$copy"
