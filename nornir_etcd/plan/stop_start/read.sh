# shellcheck shell=sh
# Finds the first of `tools` that has the `release` of the etcd that uses `database`. It needs identity.sh, and the form
# provides `find_tool`. Each line has a kind and a value:
#   pid ID: the process that holds the database         link PATH: the database is not a file in its folder
#   tool PROGRAM: on the host, or in the image of the line `image`
: "${database?}" "${release?}" "${tools?}"

is_contained() { ! has_host_files "$pid"; }
has_release() { grep -q "ersion: $release\$"; }

# tool_in IMAGE FUNCTION: finds the tool in an image. `FUNCTION NAME` runs the command `version` of a program in it.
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
