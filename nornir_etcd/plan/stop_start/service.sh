# shellcheck shell=sh
# Defines `find_tool` of read.sh for a service, which may run etcd in Docker. `releases` is the folder with the binaries
# of each release.
: "${releases?}" "${pid=}" "${release?}" "${tools?}"

is_binary() { head -c 4 "$1" 2>/dev/null | grep -q ELF; }
# container: prints the image ID if Docker runs the etcd process, directly or below an init process.
container() {
    ids=$(docker ps -q 2>/dev/null) && [ -n "$ids" ] || return 0
    parent=$(awk '$1 == "PPid:" { print $2 }' "/proc/$pid/status")
    # shellcheck disable=SC2086 # IDs, one argument each
    docker inspect --format '{{.State.Pid}} {{.Image}}' $ids 2>/dev/null |
        sed -nE "s/^($pid|$parent) //p"
}

in_docker() { docker run --rm --network=none --entrypoint="$1" "$image" version; }
# Only ELF binaries on the host are tried, because a wrapper script might start a container.
find_tool() {
    for name in $tools; do
        beside=$(is_contained || beside_program "$pid" "$name")
        for folder in "${beside%/*}" "$releases/$release" "$releases/$release"-* "$releases/v$release" \
            "$releases/v$release"-* /usr/local/bin /usr/bin; do
            is_binary "$folder/$name" || continue
            ETCDCTL_API=3 "$folder/$name" version 2>/dev/null | has_release || continue
            echo "tool $folder/$name"
            return
        done
    done
    image=$(! is_contained || container)
    [ -z "$image" ] || tool_in "$image" in_docker
}
