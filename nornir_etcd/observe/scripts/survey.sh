# shellcheck shell=sh
# Reads a host: `survey` prints parts between marker lines with a random token. The runtime's script provides
# `list_containers` and `list_images`, and `find_member` prints the member's process, with the functions of identity.sh.
# The other functions that `survey` calls are in the files beside this one.
: "${token?}" "${observed?}" "${texts?}" "${limit?}" "${data?}" "${guard?}" "${wal_head?}" "${fifths?}" "${peers?}"
: "${address?}" "${unit?}" "${user?}" "${removed?}" "${replaced?}" "${processes?}" "${facts?}"
: "${is_unlisted?}" "${keys?}" "${follows_links?}" "${is_service?}" "${kept_units?}"

# shellcheck disable=SC2034 # the other files read it
newline='
'
exec 3>&1
# needs FACT: whether a fact was asked for. model/facts.py describes them.
needs() { case " $facts " in *" $1 "*) ;; *) return 1 ;; esac; }
# part NAME COMMAND...: prints a command's stdout, then its exit code and stderr.
part() {
    name=$1; shift
    printf '\n%s begin %s\n' "$token" "$name"
    said=$("$@" 2>&1 >&3); code=$?
    printf '\n%s end %s %s\n%s\n' "$token" "$name" "$code" "$said"
}
# shellcheck disable=SC2086 # a list of paths
states() { stat -L -c '%F|%a|%u:%g|%s|%Y|%n' $observed; }
sums() {
    for path in $observed; do [ ! -f "$path" ] || set -- "$@" "$path"; done
    [ $# -eq 0 ] || sha256sum -- "$@"
}
# targets OPTION PATH...: prints one line of readlink's output for each path. busybox's readlink takes only one path.
targets() {
    option=$1; shift
    found=$(readlink "$option" "$@" 2>/dev/null) || found=
    lines=0
    while read -r _; do lines=$((lines + 1)); done <<END
$found
END
    if [ -n "$found" ] && [ "$lines" = $# ]; then printf '%s\n' "$found"; return; fi
    for path; do printf '%s\n' "$(readlink "$option" "$path" | head -n 1)"; done
}
links() {
    for path in $observed; do [ ! -L "$path" ] || set -- "$@" "$path"; done
    [ $# -eq 0 ] || targets -- "$@" | while IFS= read -r target; do printf '%s|%s\n' "$1" "$target"; shift; done
}
# Prints the file behind each observed link, unless a link on the way is not root's: its owner could point it anywhere.
behind() {
    for path in $observed; do
        at=$path
        hops=0
        while [ -L "$at" ] && [ "$hops" -lt 8 ] && [ "$(stat -c %u "$at")" = 0 ]; do
            to=$(readlink "$at")
            case $to in /*) at=$to ;; *) at=${at%/*}/$to ;; esac
            hops=$((hops + 1))
        done
        [ "$hops" = 0 ] || [ -L "$at" ] || printf '%s|%s\n' "$path" "$(readlink -f "$at")"
    done
}
# public_key PATH: prints the public half of a private key. cfssl gives Ed25519 keys a label that openssl does not know.
public_key() {
    openssl pkey -passin pass: -pubout <"$1" || sed 's/ Ed25519 PRIVATE/ PRIVATE/' "$1" | openssl pkey -passin pass: -pubout
} 2>/dev/null
public_keys() {
    command -v openssl >/dev/null || return 0
    for path in $keys; do [ ! -f "$path" ] || [ ! -r "$path" ] || part "key:$path" public_key "$path"; done
}
# Prints each observed path with its links resolved, and the mode and owner of all its parent folders.
above() {
    for path in $observed; do [ ! -e "$path" ] || set -- "$@" "$path"; done
    [ $# -eq 0 ] || targets -f "$@" | folders_above "$@"
}
folders_above() {
    folders=
    for path; do
        shift
        IFS= read -r at
        printf '%s|%s\n' "$at" "$path"
        while case $at in */*) at=${at%/*} ;; *) at= ;; esac; [ -n "$at" ]; do
            case $folders in *"|$at|"*) break ;; esac
            folders="$folders|$at|"
            set -- "$@" "$at"
        done
    done
    [ $# -eq 0 ] || stat -c '%n|%a|%u' "$@"
}
# Prints the start of the WAL, and the name of its last file. With --wal-dir, the WAL is in the folder of the file that
# the member has open.
wal() {
    set -- "$guard"/wal/*.wal
    if [ ! -f "$1" ] && [ -f "$guard/snap/db" ] && pid=$(find_member 2>/dev/null); then
        folder=$(list_links "/proc/$pid/fd/" 2>/dev/null | sed -n 's/.* -> \(\/.*\)\/[0-9a-f-]*\.wal$/\1/p' | head -n 1)
        [ -z "$folder" ] || set -- "/proc/$pid/root$folder"/*.wal
    fi
    [ -f "$1" ] || return 0
    od -An -v -tx1 -N "$wal_head" "$1" || return
    shift $(($# - 1))
    printf 'last %s\n' "${1##*/}"
}
# Prints the start of the WAL of each data directory that was set aside, with its folder, one on each line. This
# includes the replaced data that an interrupted restore has not renamed yet.
# shellcheck disable=SC2005,SC2046 # joins the lines
former() {
    for folder in "$data$removed"*/member "$guard$removed"* "$guard$replaced"*; do
        for path in "$folder"/wal/*.wal; do
            [ ! -f "$path" ] || echo $(od -An -v -tx1 -N "$wal_head" "$path") "|$folder"
            break
        done
    done
}
# Prints the other services that use the unit's binary, such as kubespray's etcd-events, with their running releases.
beside() {
    [ -z "$program" ] || grep -lE "^ExecStart=[-@:+!]*$program( |\$)" "${unit%/*}"/*.service | while read -r file; do
        [ "$file" != "$unit" ] || continue
        pid=$(systemctl show --property=MainPID --value "${file##*/}")
        # To get the release, only the member's own binary is run, or a deleted one that had the same path.
        real=$(readlink -f "$program")
        case $(readlink "/proc/$pid/exe") in "$real" | "$real (deleted)") runs=$(release_of "$pid" 2>/dev/null) ;; *) runs= ;; esac
        printf '%s|%s\n' "${file##*/}" "$runs"
    done
}
# At its first start, etcd creates its database, queries its peers, and only then creates its log (bootstrap.go of 3.5).
# In between, the data looks as if its log was lost. So if etcd runs, this waits for the log. Each peer has a second to
# answer (BootstrapTimeoutEffective in config.go; with 2, 4 and 6 silent peers it took 2.0, 4.0 and 6.0 s).
begun() {
    while [ "$fifths" -gt 0 ] && [ -d "$guard/snap" ] && [ ! -d "$guard/wal" ] &&
        find_member >/dev/null 2>&1; do
        fifths=$((fifths - 1))
        sleep 0.2 2>/dev/null || { sleep 1 2>/dev/null && fifths=$((fifths - 4)); } || return 0
    done
}
owned() { stat -c %u "$data" "$guard" "$guard"/* "$guard"/snap/* "$guard"/wal/* 2>/dev/null || :; }
# repeat CODE TEXT: stands in for a command whose output several parts need, and which has therefore run before.
repeat() { printf '%s\n' "$2"; return "$1"; }
# If no runtime lists the member's container, the data may be inside the container. Then this prints all etcds that root
# has started, and the controller recognises the member by its port.
member_pids() { find_member || [ -z "$is_unlisted" ] || etcd_candidates | those is_started_by_root; }
routes() {
    for peer in $peers; do
        to=$peer
        case $to in *[!0-9a-fA-F.:]*) to=$(getent ahosts "$to"); to=${to%%[!0-9a-fA-F.:]*} ;; esac
        [ -z "$to" ] || ip -o route get "$to" 2>&1 || :
    done
}

read_files() {
    part stat states
    part above above
    part sums sums
    part links links
    [ -z "$follows_links" ] || part behind behind
    ! needs keys || public_keys
    for path in $texts; do [ ! -f "$path" ] || part "text:$path" head -c "$limit" "$path"; done
    for path in $kept_units "$unit"; do [ ! -f "$path" ] || part "text:$path" service "$unit" "$path"; done
    [ -f "$unit" ] || return 0
    program=$(program "$unit" 2>/dev/null)
    part beside beside
    ! needs packages || part packages packages "$unit" "$program"
}
read_data() {
    begun
    [ ! -d "$data" ] || part data ls -A1 "$data"
    [ ! -d "$guard" ] || part guard ls -A1 "$guard"
    part wal wal
    part former former
    part owned owned
}
# read_member: also sets `members` to the IDs of the member's processes, and `settings` to their settings.
# shellcheck disable=SC2086 # IDs, one argument each
read_member() {
    listening=$(listening_sockets)
    on_ports=$(ports "$listening" 2>/dev/null); ports_code=$?
    part ports repeat "$ports_code" "$on_ports"
    on_ports_pids=$([ -z "$on_ports" ] || repeat 0 "$on_ports" | holders)
    members=$([ -z "$on_ports" ] && [ "$ports_code" = 0 ] || member_pids 2>/dev/null)
    settings=
    if [ -n "$processes" ]; then
        settings=$(show_members $members)
    elif needs start || needs exposure; then
        settings=$(for pid in $members; do show_process "$pid" member_config; done 2>/dev/null)
    fi
    part processes repeat 0 "$settings"
    ! needs exposure || for pid in $members; do part "sockets:$pid" sockets_of "$pid" "$listening"; done
    # The running binary of a service is usually a copy of one of its images, so one checksum serves for both.
    hashed_binary=/proc/$members/exe
    # shellcheck disable=SC2034 # systemd.sh reads it
    hashed_digest=$([ -z "$is_service" ] || ! needs images || sha256sum "$hashed_binary" 2>/dev/null)
    part containers list_containers
    # Read this after the runtime: if an etcd has ended by now, its container may already be removed.
    part etcds names_of $on_ports_pids $members
}
# shellcheck disable=SC2086 # IDs, one argument each
read_host() {
    part uid id -u
    part hostname uname -n
    [ "$user" = root ] || { part user id -u "$user"; part group id -g "$user"; }
    read_files
    read_data
    part routes routes
    [ -z "$address" ] || part own ip -o route get "$address"
    part addresses ip -o address show
    read_member
    part selinux denials
    ! needs images || part images list_images
    ! needs start || part start read_start "$settings" $members
    ! needs tools || { part tools tools; part sockets sockets; [ -n "$members" ] || part closed closed; part runtime runtime; }
    ! needs space || { part volumes volumes; part mounts mounts; part leftovers leftovers; part spare_files spare_files; }
    ! needs kubelet || { part manifests manifests; part kubelets kubelets; }
    ! needs boot || read_boot
}

# The clock is read first and last: the less time passes outside, the more precise is the difference from the
# controller's clock. The peers are probed while the rest is read. A pipe stores the probes' output until it is printed.
survey() {
    part clock date +%s.%N
    if needs peers; then
        peers </dev/null | { exec 4<&0 </dev/null; read_host; part peers told <&4; }
    else
        read_host </dev/null
    fi
    part ended date +%s.%N
}
