# shellcheck shell=sh
# Lets a static Pod stop quickly while its manifest is at `out`. `port` is its client port.
: "${out?}" "${port?}"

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
