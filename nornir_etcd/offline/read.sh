# shellcheck shell=sh
# Shows whether the etcd that uses `database` could start again, and finds the first of `tools` that has its `release`.
# It needs identity.sh, and the form provides `read_start` and `find_tool`. Each line has a kind and a value:
#   pid ID: the process that holds the database         link PATH: the database is not a file in its folder
#   missing PATH: etcd needs it to start                denied PATH: etcd's user cannot open it
#   changed PATH: since etcd has started                tool PROGRAM: on the host, or in the image of the line `image`
: "${database?}" "${release?}" "${tools?}"

words() { tr '\000' '\n' <"/proc/$pid/cmdline"; }
variables() { tr '\000' '\n' <"/proc/$pid/environ" | grep '^[^=]*=.'; } # etcd ignores empty ones
is_contained() { ! has_host_files "$pid"; }
has_release() { grep -q "ersion: $release\$"; }

# values NAMES VARIABLES: prints the values of the flags and variables that match these patterns.
values() {
    words | awk -v flag="^--?($1)" 'wanted { print; wanted = 0 } $0 ~ flag "$" { wanted = 1 }
        $0 ~ flag "=" { sub(/^[^=]*=/, ""); print }'
    variables | sed -nE "s/^ETCD_($2)=//p"
}
# seen PATH: prints where the host finds a path of the process.
seen() { case $1 in /*) echo "/proc/$pid/root$1" ;; *) echo "/proc/$pid/cwd/$1" ;; esac; }
# unchanged FILE [NAME]: the time of the inode also shows a file that was moved there, or that a package has installed.
unchanged() {
    for time in $(stat -c %Z "$1") $(stat -L -c %Z "$1"); do
        [ "$time" -le "$started" ] || { echo "changed ${2:-$1}"; return; }
    done
}
# opens OPTION PATH: whether etcd's user may read (-r) or write (-w) a file. Capabilities and containers are not judged.
opens() {
    ! is_contained && grep -q '^CapEff:[[:space:]0]*$' "/proc/$pid/status" || return 0
    ! has_setpriv || ! (exec_as "$pid" true) 2>/dev/null || (exec_as "$pid" test "$1" "$2")
}
# needed PATH: a file that etcd reads when it starts. An absolute link in a container cannot be followed from here.
needed() {
    file=$(seen "$1")
    if [ ! -s "$file" ]; then
        { is_contained && [ -L "$file" ]; } || echo "missing $1"
        return 1
    fi
    case $1 in /*) opens -r "$1" || echo "denied $1" ;; esac
}
read_files() {
    pems='(peer-|client-|peer-client-)?(cert|key|trusted-ca|crl)-file'
    config=$(values config-file CONFIG_FILE | head -n 1)
    if [ -z "$config" ]; then
        values "$pems" "$(echo "$pems" | tr 'a-z-' 'A-Z_')"
    elif needed "$config" >&3; then # etcd then ignores its flags
        unchanged "$(seen "$config")" "$config" >&3
        sed 's/#.*//' "$(seen "$config")" | tr -d "\"'\r" | grep -oE "$pems *: *[^ ,}]+" | sed 's/^[^:]*: *//' |
            grep -vxE 'null|~'
    fi | sort -u | while read -r path; do [ -z "$path" ] || needed "$path"; done
    for path in "$database" "${database%/snap/db}"/wal/*.wal; do
        [ ! -f "$path" ] || opens -w "$path" || echo "denied $path"
    done
}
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
    exec 3>&1
    [ ! -L "$database" ] || echo "link $database"
    pid=$(database_holder "$database") || return 0
    echo "pid $pid"
    # The time at which it was started, rounded up.
    started=$(start_of "$pid" | awk -v now="$(date +%s)" -v up="$(cut -d ' ' -f 1 /proc/uptime)" \
        -v ticks="$(getconf CLK_TCK 2>/dev/null || echo 100)" '{ printf "%.0f", now + 1.5 - up + $1 / ticks }')
    read_files
    read_start
    find_tool
    return 0
}
