# shellcheck shell=sh
# Finds the etcd process that uses `database`, and the first of `tools` whose version is `release`. This script needs
# identity.sh, and `find_tool` from service.sh or static_pod.sh. Each output line has a kind and a value:
#   pid ID: the process that has the database open
#   link PATH: the database is a symlink
#   tool BINARY: the tool, on the host or in the image
#   image ID: the image that contains the tool, if the tool is not on the host
: "${database?}" "${release?}" "${tools?}"

is_contained() { ! has_host_files "$pid"; }
has_release() { grep -q "ersion: $release\$"; }

# tool_in IMAGE FUNCTION: finds the tool in an image. `FUNCTION NAME` must run `NAME version` in that image.
tool_in() {
    for name in $tools; do
        "$2" "$name" 2>/dev/null </dev/null | has_release || continue
        printf 'image %s\ntool %s\n' "$1" "$name"
        return
    done
    return 1
}

read_member() {
    [ ! -L "$database" ] || echo "link $database"
    pid=$(database_holder "$database") || return 0
    echo "pid $pid"
    find_tool
    return 0
}
