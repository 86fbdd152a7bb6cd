# shellcheck shell=sh
# The functions of read.sh for the service `unit`. systemd is asked, so the unit may run a shell, a script or Docker.
# `releases` is the folder with the programs of each release. More kinds of lines:
#   PROPERTY VALUE: of the unit                         outside yes: the process does not belong to the unit
#   bound UNIT: it runs, and stops with this one        unset NAME: a variable of the process that no file sets
#   replaced PATH: another program than the one that runs
#   pulls IMAGE: the container's image is gone, or its name now means another one
: "${unit?}" "${releases?}" "${pid=}" "${release?}" "${tools?}"

property() { systemctl show --property="$1" "$unit" | sed 's/^[^=]*=//'; }
is_binary() { head -c 4 "$1" 2>/dev/null | grep -q ELF; }
running_program() { readlink "/proc/$pid/exe" | sed 's/ (deleted)$//'; }
same_program() {
    [ -x "$1" ] || { echo "missing $1"; return; }
    [ "$(sha256sum <"$1")" = "$(sha256sum <"/proc/$pid/exe")" ] || echo "replaced $1"
}
# commands: prints the programs that the unit runs, unless they may fail, and the scripts that it gives to a shell.
commands() {
    { property ExecStartPre; property ExecStart; property ExecStartPost; } | grep -v 'ignore_errors=yes' | sed -nE \
        -e 'h; s/^\{ path=(\/[^ ]*) .*/\1/p' -e 'g; s/^\{ path=[^ ]*\/(ba|da)?sh ; argv\[\]=[^ ]* (\/[^ ]*) .*/\2/p'
}
# scripts: prints those of them that are text, and the files that these read by their full paths.
scripts() {
    commands | while read -r path; do
        if [ ! -f "$path" ] || is_binary "$path"; then continue; fi
        echo "$path"
        sed -nE 's/^[^#]*(^|[[:space:];])(\.|source|--env-file)[ =]"?(\/[A-Za-z0-9_.\/-]+).*/\3/p' "$path"
    done
}
# sources: prints the files that decide how the service starts.
sources() {
    { property FragmentPath; property DropInPaths; } | tr ' ' '\n'
    property EnvironmentFiles | sed 's/ (ignore_errors=[a-z]*)$//' | while read -r pattern; do
        for path in $pattern; do echo "$path"; done
    done
    scripts
}
read_sources() {
    property EnvironmentFiles | sed -n 's/^\([^*?]*\) (ignore_errors=no)$/\1/p' | while read -r path; do
        [ -f "$path" ] || echo "missing $path"
    done
    commands | while read -r path; do
        if [ ! -f "$path" ]; then
            echo "missing $path"
        elif [ "${path##*/}" = etcd ] && is_binary "$path" && ! is_contained; then
            same_program "$path"
        fi
    done
    is_contained || same_program "$(running_program)"
    set --
    for path in $(sources | sort -u); do [ ! -f "$path" ] || { unchanged "$path"; set -- "$@" "$path"; }; done
    # A file that may be missing, or a drop-in, may have been deleted. An image has variables of its own.
    is_contained || [ -n "$(scripts)" ] || for name in $(variables | sed -n 's/^\(ETCD_[A-Z0-9_]*\)=.*/\1/p'); do
        { systemctl show-environment; cat "$@" /dev/null; } | grep -qw "$name" || echo "unset $name"
    done
}
# container: prints the ID and the name of the image, if Docker runs the process, perhaps below an init process.
container() {
    ids=$(docker ps -q 2>/dev/null) && [ -n "$ids" ] || return 0
    parent=$(awk '$1 == "PPid:" { print $2 }' "/proc/$pid/status")
    # shellcheck disable=SC2086 # IDs, one argument each
    docker inspect --format '{{.State.Pid}} {{.Image}} {{.Config.Image}}' $ids 2>/dev/null |
        sed -nE "s/^($pid|$parent) //p"
}

read_start() {
    for name in LoadState ActiveState Transient RefuseManualStart RefuseManualStop; do
        echo "$name $(property "$name")"
    done
    for other in $(property BoundBy) $(property PropagatesStopTo); do
        ! systemctl --quiet is-active "$other" || echo "bound $other"
    done
    image=
    if is_contained; then
        # shellcheck disable=SC2046 # two words
        set -- $(container)
        image=${1-}
        [ -z "$image" ] || [ "$(docker image inspect --format '{{.Id}}' "$2" 2>/dev/null)" = "$1" ] || echo "pulls $2"
    else
        is_in_unit "$pid" "$unit" || echo 'outside yes'
    fi
    read_sources
}

in_docker() { docker run --rm --network=none --entrypoint="$1" "$image" version; }
# A script that starts a container is never run.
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
    [ -z "$image" ] || tool_in "$image" in_docker
}
