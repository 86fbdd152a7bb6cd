# shellcheck shell=sh
# Reads what a restore or recovery needs on a host, besides what every observation has. It changes nothing, and needs
# identity.sh. `member` is the folder `member` of the data directory. Each output line has a kind and a value:
#   machine NAME: the host's architecture
#   program NAME RELEASE BYTES PATH: one of etcd's programs; in an image, it has no size, and its name is its path
#   image NAME: the image with these programs, if a service runs etcd with Docker
#   failure TEXT: why no program of the image runs
#   data KIB, database KIB: the size of all files that etcd reads, and that of the database alone
#   copy KIB NAME: a copy of these files that an earlier recovery has made
#   fixed link, fixed mount: why `member` cannot be renamed
: "${member?}" "${releases?}"

release_in() { sed -n 's/^etcd[a-z]* [Vv]ersion: //p' | head -n 1; }

# show_program PATH: prints the line for a binary. A script is never run, because it may start a container.
show_program() {
    head -c 4 "$1" 2>/dev/null | grep -q ELF || return 0
    case $1 in */etcdctl | */etcdutl) name=${1##*/} word=version ;; *) name=etcd word=--version ;; esac
    release=$(ETCDCTL_API=3 "$1" "$word" 2>/dev/null </dev/null | release_in)
    [ -z "$release" ] || echo "program $name $release $(stat -L -c %s "$1") $1"
}
# show_beside ETCD: prints a binary and the tools in its folder. Other users may be able to write there, so a tool must
# belong to root or to the binary's owner.
show_beside() {
    show_program "$1"
    for path in "${1%/*}/etcdutl" "${1%/*}/etcdctl"; do
        case $(stat -L -c %u "$path") in '') ;; 0 | "$(stat -L -c %u "$1")") show_program "$path" ;; esac
    done 2>/dev/null
}
# show_host_programs ETCD: prints the programs on the host. ETCD is the binary that the member's unit starts, if known.
show_host_programs() {
    [ -z "$1" ] || { show_beside "$1"; [ ! -L "$1" ] || show_beside "$(readlink -f "$1")"; }
    for folder in "$releases"/* /usr/local/bin /usr/bin; do
        case $folder in *.new | "${1%/*}") continue ;; esac
        for path in "$folder/etcd" "$folder/etcdutl" "$folder/etcdctl"; do show_program "$path"; done
    done
}
# show_running_programs UNIT: prints the tools beside the etcd that a unit runs now.
show_running_programs() {
    pid=$(unit_etcd "$1") && has_host_files "$pid" || return 0
    for tool in etcdutl etcdctl; do ! path=$(beside_program "$pid" "$tool") || show_program "$path"; done
}
# show_image_program NAME COMMAND: runs the command that prints the version of a program in an image, and fails with it.
show_image_program() {
    output=$(eval "$2" 2>&1 </dev/null)
    release=$(printf '%s\n' "$output" | release_in)
    [ -z "$release" ] || { echo "program $1 $release 0 $1"; return 0; }
    printf 'failure %s\n' "$(printf '%s\n' "$output" | tail -n 1 | cut -c 1-300)"
    return 1
}

show_data() {
    echo "machine $(uname -m)"
    [ -d "$member" ] || return 0
    [ ! -L "$member" ] || echo 'fixed link'
    [ "$(stat -c %d "$member")" = "$(stat -L -c %d "${member%/*}")" ] || echo 'fixed mount'
    echo "database $(du -kL "$member/snap/db" | cut -f 1)"
    set -- "$member"/snap/db "$member"/snap/*.snap "$member"/snap/*.snap.db "$member"/wal/*.wal
    echo "data $(du -ckL "$@" | tail -n 1 | cut -f 1)"
    for copy in "${member%/*}"/.replay-*; do
        [ ! -d "$copy" ] || echo "copy $(du -sk "$copy" | cut -f 1) ${copy##*/}"
    done
} 2>/dev/null
