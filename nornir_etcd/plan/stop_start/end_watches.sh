# shellcheck shell=sh
# Lets a static Pod stop quickly while its manifest is at `out`. `port` is its client port.
: "${out?}" "${port?}"

listeners() { ss -Hltn "sport = :$port" 2>/dev/null | awk '{ sub(/^(0\.0\.0\.0|\[::\]):/, "*:", $4); print $4 }'; }
# end_watches ADDRESSES: cuts the connections to each client address one second after etcd stops listening on it, so
# that the clients continue with another member. A stopping etcd closes one address after the other, and waits 7 s on
# each for requests to end (Close in server/embed/etcd.go), but watches never end. If `ss -K` does not work, etcd cuts
# the connections itself after the 7 s.
end_watches() {
    open=$1
    while [ -n "$open" ] && [ -e "$out" ] && sleep 0.2; do
        before=$open open=$(listeners) closed=$(printf '%s\n' "$before" | grep -vxF -e "$open")
        [ -z "$closed" ] || sleep 1
        for address in $closed; do [ ! -e "$out" ] || ss -K -t src "$address"; done
    done
}
