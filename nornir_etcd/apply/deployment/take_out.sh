# shellcheck shell=sh
# Restarts a static Pod with the manifest `next`. The script `await_stop` waits until the Pod has gone, and `put_back` is
# put_back.sh. At any moment, a whole manifest is either in its place or at `out`. Nothing here writes a file.
: "${manifest?}" "${next?}" "${out?}" "${pause?}" "${port?}" "${await_stop?}" "${put_back?}"

listeners() { ss -Hltn "sport = :$port" 2>/dev/null | awk '{ sub(/^(0\.0\.0\.0|\[::\]):/, "*:", $4); print $4 }'; }
# end_watches ADDRESSES: an etcd that stops closes one client address after the other, and waits 7 s on each for requests
# to end (Close in server/embed/etcd.go). Watches never do. A second after an address is closed, its connections are cut,
# and their clients continue with another member. Without `ss -K`, etcd cuts them itself after that time.
end_watches() {
    open=$1
    while [ -n "$open" ] && [ -e "$out" ] && sleep 0.2; do
        before=$open open=$(listeners) closed=$(printf '%s\n' "$before" | grep -vxF -e "$open")
        [ -z "$closed" ] || sleep 1
        for address in $closed; do [ ! -e "$out" ] || ss -K -t src "$address"; done
    done
}

set -f
addresses=$(listeners)
finally "$put_back"
attempt "$manifest" mv -fT "$manifest" "$out"
attempt "$next" mv -fT "$next" "$out"
end_watches "$addresses" </dev/null >/dev/null 2>&1 &
# The shell handles a signal at once only in `wait`. If the Pod stays, the kubelet replaces it later.
{ (eval "$await_stop") && { sleep "$pause" || sleep 3; }; } </dev/null >/dev/null 2>&1 &
wait "$!" || :
