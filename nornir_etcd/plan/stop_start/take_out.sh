# shellcheck shell=sh
# Takes the manifest of a static Pod out to `out`, and waits with the script `await_stop` until the Pod has gone.
# end_watches.sh provides `listeners` and `end_watches`.
: "${manifest?}" "${out?}" "${pause?}" "${await_stop?}"

set -f
addresses=$(listeners)
attempt "$manifest" mv -fT "$manifest" "$out"
end_watches "$addresses" </dev/null >/dev/null 2>&1 9<&- &
why=$(eval "$await_stop" 2>&1) || fail "$manifest" "the kubelet has not stopped etcd: $why"
sleep "$pause" 2>/dev/null || sleep 3
