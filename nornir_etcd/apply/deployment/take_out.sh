# shellcheck shell=sh
# Restarts a static Pod with the manifest `next`. The script `await_stop` waits until the Pod has gone, and `put_back` is
# put_back.sh. At any moment, a whole manifest is either in its place or at `out`. Nothing here writes a file.
# end_watches.sh provides `listeners` and `end_watches`.
: "${manifest?}" "${next?}" "${out?}" "${pause?}" "${await_stop?}" "${put_back?}"

set -f
addresses=$(listeners)
keep_label "$manifest" "$next"
finally "$put_back"
attempt "$manifest" mv -fT "$manifest" "$out"
attempt "$next" mv -fT "$next" "$out"
end_watches "$addresses" </dev/null >/dev/null 2>&1 &
# The shell handles a signal at once only in `wait`. If the Pod does not stop in time, the kubelet replaces it later.
{ (eval "$await_stop") && { sleep "$pause" || sleep 3; }; } </dev/null >/dev/null 2>&1 &
wait "$!" || :
