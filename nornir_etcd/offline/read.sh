# shellcheck shell=sh
# Shows whether the etcd that uses `database` could start again, and finds the first of `tools` that has its `release`.
# The form provides `read_start` and `find_tool`. Each line has a kind and a value:
#   pid ID: a process that has the database open        link PATH: the database is not a file in its folder
#   missing PATH: etcd needs it to start                denied PATH: etcd's user cannot open it
#   changed PATH: since etcd has started                tool PROGRAM: on the host, or in the image of the line `image`
: "${database?}" "${release?}" "${tools?}"

words() { tr '\000' '\n' <"/proc/$pid/cmdline"; }
variables() { tr '\000' '\n' <"/proc/$pid/environ"; }
# shellcheck disable=SC3013 # dash and busybox have -ef
is_contained() { [ ! "/proc/$pid/root" -ef / ]; }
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
    ! is_contained && command -v setpriv >/dev/null && grep -q '^CapEff:[[:space:]0]*$' "/proc/$pid/status" || return 0
    user=$(awk '$1 == "Uid:" { printf "--reuid=%s ", $3 } $1 == "Gid:" { printf "--regid=%s ", $3 }
        $1 == "Groups:" { $1 = ""; sub(/^ /, ""); gsub(/ /, ","); print $0 ? "--groups=" $0 : "--clear-groups" }' \
        "/proc/$pid/status")
    # shellcheck disable=SC2086 # options
    ! setpriv $user true 2>/dev/null || setpriv $user test "$1" "$2"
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
    for pid in $(holders "$database"); do
        # A backup program may read it too.
        case $(readlink "/proc/$pid/exe") in */etcd*) ;; *) continue ;; esac
        echo "pid $pid"
        # The time at which it was started, rounded up. Its name in stat may have spaces.
        started=$(sed 's/.*) //' "/proc/$pid/stat" | awk -v now="$(date +%s)" -v up="$(cut -d ' ' -f 1 /proc/uptime)" \
            -v ticks="$(getconf CLK_TCK 2>/dev/null || echo 100)" '{ printf "%.0f", now + 1.5 - up + $20 / ticks }')
        read_files
        read_start
        find_tool
        break
    done
    return 0
}
