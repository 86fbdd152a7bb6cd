# shellcheck shell=sh
# Moves the manifest of a static Pod to `out`, and runs the script `await_stop` to wait until the Pod has gone.
# end_watches.sh provides `listeners` and `end_watches`.
: "${manifest?}" "${out?}" "${pause?}" "${await_stop?}"

set -f
addresses=$(listeners)
attempt "$manifest" mv -fT "$manifest" "$out"
end_watches "$addresses" </dev/null >/dev/null 2>&1 9<&- &
why=$(eval "$await_stop" 2>&1) || fail "$manifest" "the kubelet has not stopped etcd: $why"
sleep "$pause" 2>/dev/null || sleep 3
