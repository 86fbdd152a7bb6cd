# shellcheck shell=sh disable=SC2094 # `row` only prints the path that it gets
# Shows how etcd runs on a host. Each line has a kind, a name and a value in base64. The scripts in
# observe/scripts provide `service`, `all_etcds`, `show_process` and `packages`, and choice.sh `chosen_etcd`.
: "${places?}" "${texts?}" "${limit?}" "${usual_unit?}" "${k3s_server?}"

row() { printf '%s %s ' "$1" "$2"; head -c "$limit" | base64 | tr -d '\n'; echo; }
describe() {
    uname -n | row fact hostname
    ip -o address show | awk '{ sub("/.*", "", $4); print $4 }' | row fact addresses
    for place in $places; do [ ! -e "$place" ] || row place "$place" </dev/null; done
    for path in $texts; do [ ! -f "$path" ] || row text "$path" <"$path"; done
    [ ! -f "$usual_unit" ] || service "$usual_unit" 2>/dev/null | row service "$usual_unit"
    etcds=$(all_etcds)
    serving=$(echo "$etcds" | those serves_clients)
    chosen=$(chosen_etcd "$serving")
    for pid in $etcds; do
        [ "$pid" = "$chosen" ] || show_process "$pid" any_config 2>/dev/null | row other "$pid"
    done
    if [ -n "$chosen" ]; then describe_member "$chosen"; else echo "$serving" | row fact unproven; fi
    [ -n "$chosen" ] || k3s_config 2>/dev/null | row fact k3s
}
# k3s_config: prints the configuration of the etcd that runs inside k3s. k3s hides its arguments, including --data-dir,
# but its server folder is its working directory (pkg/server/server.go).
k3s_config() {
    for folder in "$k3s_server" $(daemon_pids k3s-server | sed 's,.*,/proc/&/cwd,'); do
        database_holder "$folder/db/etcd/member/snap/db" >/dev/null || continue
        cat "$folder/db/etcd/config"
        return
    done
}
# describe_member PID: prints the details of the chosen etcd. No other process is trusted to name paths, and no other
# process's binary is run.
describe_member() {
    show_members "$1" | row process "$1"
    stat -c %U "/proc/$1" | row user "$1"
    has_host_files "$1" || docker_container_of "$1" 2>/dev/null | row fact docker
    unit=$(unit_of "$1")
    path=$([ -z "$unit" ] || systemctl show --property=FragmentPath --value "$unit" 2>/dev/null)
    # Skip an instance such as etcd@main.service, because all instances share one template file.
    if [ -n "$path" ] && [ "${path##*/}" = "$unit" ]; then
        echo "$path" | row unit "$1"
        service "$path" 2>/dev/null | row service "$path"
        packages "$path" "$(readlink "/proc/$1/exe")" | row package "$1"
    fi
    # etcd's own builds need no libraries, so they also run outside their container.
    release_of "$1" 2>/dev/null | row release "$1"
}
# docker_container_of PID: prints the name and the image of the container that a process is in, if Docker runs it.
docker_container_of() {
    # shellcheck disable=SC2046 # IDs, one argument each
    docker inspect --format '{{.State.Pid}} {{.Name}} {{.Config.Image}}' $(docker ps -q) |
        while read -r init name image; do ! is_in_containers "$1" "$init" || echo "${name#/} $image"; done
}
# show FILE...: prints files.
show() { for path in "$@"; do [ ! -f "$path" ] || row text "$path" <"$path"; done; }
# list FOLDER...: prints the certificates in folders, and the names of the private keys.
list() {
    for folder in "$@"; do
        for path in "$folder"/*; do
            case $path in
                *[!A-Za-z0-9._+@=,/-]*) ;;
                *.key | *[-._]key.pem) [ ! -f "$path" ] || row key "$path" </dev/null ;;
                *.crt | *.pem) [ ! -f "$path" ] || row certificate "$path" <"$path" ;;
            esac
        done
    done
}
