# shellcheck shell=sh
# Shows what a running member was started from, and when each of these files last changed. It starts no etcd. It needs
# identity.sh, rights.sh, processes.sh and service.sh. Besides those of `show_process`, it prints these kinds of lines:
#   started NOW UPTIME TICKS TICKS_A_SECOND             ids USER:GROUP
#   runs PATH: its program                              wal PATH: a file of its log that it has open
#   contained yes: it has a root of its own             nonlocal 1: the host lets it listen at any address
#   file INODE|SIZE|SECONDS|TIME|PATH, after links      link ...: the same for the path itself
#   stat: ...: why a path could not be read             denied PATH: its user cannot read it
#   unlocked PATH: it works on another database         readonly PATH: its user cannot write it
# For a service, it also prints:
#   PROPERTY VALUE: as systemd has loaded the unit      outside yes: the process is not in the unit
#   source PATH: it decides how the service starts      command PATH: the unit runs it, and it must not fail
#   lacks UNIT: it is required, and cannot be started   bound UNIT: it runs, and stops with this one
#   user ID: the ID that the unit's user has now        forced yes: the loaded unit has --force-new-cluster
#   pulls IMAGE: the image of its container is gone, or its name now means another one
: "${unit?}" "${is_service?}" "${manifest?}" "${observed?}" "${guard?}"

# paths_in DIRECTORY: prints every word on stdin that may be a path. The controller picks the relevant ones.
paths_in() {
    awk -v directory="$1" '/^(config )?[ \t]*[#;]|^(own|host) [0-9]/ { next }
        {
            gsub(/[a-z]+:\/\/[^ ,]*|["\047\r]/, "")
            value = $0
            sub(/^(word|variable|config) /, "", value)
            sub(/^[^=:\/]*[=:][ \t-]*/, "", value)
            if (value ~ /^\//) print value
            else if (directory != "" && value != "" && tolower(before $0) ~ /file/) print directory "/" value
            before = $0
            for (rest = $0; match(rest, /\/[A-Za-z0-9_.\/@+-]+/); rest = substr(rest, RSTART + RLENGTH))
                print substr(rest, RSTART, RLENGTH)
        }'
}
# unit_rows: reads the output of `systemctl show`. Commands and variables stay on the host, since they may have secrets.
unit_rows() {
    awk '{ name = $0; sub(/=.*/, "", name); sub(/^[^=]*=/, "") }
        /-force-new-cluster(=[1tT]| )|ETCD_FORCE_NEW_CLUSTER=[1tT]/ { print "forced yes" }
        name ~ /^Exec/ {
            if ($0 ~ /ignore_errors=yes/) next
            if ($2 ~ /^path=\//) print "command " substr($2, 6)
            if ($2 ~ /\/(ba|da)?sh$/ && $5 ~ /^\//) print "command " $5
            next
        }
        name == "EnvironmentFiles" { sub(/ \(ignore_errors=[a-z]*\)$/, ""); print "pattern " $0; next }
        name ~ /Paths?$/ { for (at = 1; at <= NF; at++) print "source " $at; next }
        name != "Environment" && $0 != "" { print name " " $0 }'
}
# script_sources PATH: for a script, prints its path, and the absolute paths of the files that it sources.
script_sources() {
    [ -f "$1" ] && ! head -c 4 "$1" | grep -q ELF || return 0
    echo "source $1"
    sed -nE 's/^[^#]*(^|[[:space:];])(\.|source|--env-file)[ =]"?(\/[A-Za-z0-9_.\/-]+).*/source \3/p' "$1"
}
# shellcheck disable=SC2086 # lists of units, and patterns of paths
show_unit() {
    shown=LoadState,ActiveState,Transient,RefuseManualStart,RefuseManualStop,NeedDaemonReload,User,FragmentPath
    shown=$shown,DropInPaths,Environment,EnvironmentFiles,ExecCondition,ExecStartPre,ExecStart,ExecStartPost
    shown=$shown,Requires,Requisite,BindsTo,BoundBy,PropagatesStopTo
    systemctl show --property="$shown" "${unit##*/}" | unit_rows | while read -r kind value; do
        case $kind in
            pattern) (IFS=; printf 'source %s\n' $value) ;;
            User) echo "user $(id -u "$value")" ;;
            Requires | Requisite | BindsTo) lacking_units $value ;;
            BoundBy | PropagatesStopTo) for other in $value; do ! systemctl -q is-active "$other" || echo "bound $other"; done ;;
            *) printf '%s %s\n' "$kind" "$value" ;;
        esac
        [ "$kind" != command ] || script_sources "$value"
    done
    # systemd may not have loaded these files yet. The change time of a folder shows that a drop-in was deleted.
    for folder in /etc /run /usr/local/lib /usr/lib /lib; do
        set -- "$folder/systemd/system/${unit##*/}"
        for path in "$1" "$1.d" "$1.d"/*.conf "${1%/*}/service.d"/*.conf; do [ ! -e "$path" ] || echo "source $path"; done
    done
}
# show_image PID: prints `pulls IMAGE` if Docker runs the process (perhaps below an init process), and the name of its
# image no longer leads to the same image.
# shellcheck disable=SC2046 # IDs, one argument each
show_image() {
    parent=$(awk '$1 == "PPid:" { print $2 }' "/proc/$1/status")
    set -- $(docker inspect --format '{{.State.Pid}} {{.Image}} {{.Config.Image}}' $(docker ps -q) | sed -nE "s/^($1|$parent) //p")
    [ $# != 2 ] || [ "$(docker image inspect --format '{{.Id}}' "$2")" = "$1" ] || echo "pulls $2"
}
# show_access PID PATH...: prints the paths that the process cannot read or write. It skips a process that may override
# permissions (bits 1 and 2 of its capabilities).
show_access() (
    pid=$1
    shift
    has_host_files "$pid" && grep -q '^CapEff:.*[0189]$' "/proc/$pid/status" && has_setpriv || exit 0
    # shellcheck disable=SC2016 # the other shell expands it
    exec_as "$pid" sh -c 'for path; do [ -r "$path" ] || echo "denied $path"; [ -w "$path" ] || echo "readonly $path"; done' sh "$@"
)
# has_other_database PID FILE: whether a process has locked a database, but not this one. While etcd starts, stops or
# ends a defragmentation, it has none. It may open FILE between the first two tests, so there is a third.
has_other_database() { ! writes_to "$@" && grep -qE "^[0-9]+: FLOCK .* WRITE +$1 " /proc/locks && ! writes_to "$@"; }

# read_start SETTINGS PID...: prints nothing unless exactly one process is known to be the member. SETTINGS is what
# `show_process` has printed for it.
# shellcheck disable=SC2046,SC2086 # lists of paths, one in each line
read_start() (
    [ $# = 2 ] || exit 0
    pid=$2
    ticks=$(start_of "$pid")
    now=$(date +%s.%N)
    read -r uptime _ </proc/uptime
    echo "ids $(ids_of "$pid")"
    read -r nonlocal </proc/sys/net/ipv4/ip_nonlocal_bind && echo "nonlocal $nonlocal"
    has_host_files "$pid" || echo 'contained yes'
    ! has_other_database "$pid" "$guard/snap/db" || echo "unlocked $guard/snap/db"
    process=$(printf '%s\n' "$1"
        list_links "/proc/$pid/exe" "/proc/$pid/fd/" | sed -nE 's/.*\/exe -> /runs /p; s/.* -> (.*\.wal( \(deleted\))?)$/wal \1/p')
    rows=
    if [ -n "$is_service" ] || [ -f "$unit" ]; then
        rows=$(show_unit)
        if has_host_files "$pid"; then is_in_unit "$pid" "${unit##*/}" || echo 'outside yes'; else show_image "$pid"; fi
    fi
    printf '%s\n' "$process" "$rows"

    set -- "/proc/$pid/exe" $observed "$guard/snap" "$guard/snap/db" "$guard/wal"
    set -f
    IFS='
'
    for path in $(printf '%s\n' "$process" | paths_in "$(readlink "/proc/$pid/cwd")"); do
        set -- "$@" "$path" "/proc/$pid/root$path"
        case $path in *.wal) set -- "$@" "${path%/*}" ;; esac
    done
    definitions=$manifest
    for row in $rows; do
        path=${row#* }
        case $row in source\ /* | command\ /*) set -- "$@" "$path" "${path%/*}/" ;; esac
        case $row in source\ *.service | source\ *.service.d/*) definitions=$definitions$IFS$path ;; esac
    done
    set -- $({ printf '%s\n' "$@"; cat $definitions | paths_in ''; } | sort -u)
    stat -L -c 'file %d:%i|%s|%Z|%z|%n' "$@" 2>&1
    stat -c 'link %d:%i|%s|%Z|%z|%n' "$@"
    show_access "$pid" "$@"
    # Without this row, the others do not count. If the process has ended meanwhile, they would look like faults.
    [ ! -e "/proc/$pid/exe" ] || echo "started $now $uptime $ticks $(getconf CLK_TCK || echo 100)"
    exit 0
) 2>/dev/null
