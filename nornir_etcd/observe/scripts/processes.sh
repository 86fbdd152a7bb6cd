# shellcheck shell=sh
# Shows what the etcd processes of a host really have: their arguments, their environment, and the file that they name.

# etcd_processes: prints their folders in /proc. A container with a network of its own counts as another host, unless it
# is published. The program's own file counts: a script that starts etcd may have the same name.
etcd_processes() {
    # shellcheck disable=SC2012,SC2013 # one process for all links; the lines have no spaces
    for process in $(ls -l /proc/[0-9]*/exe 2>/dev/null | sed -nE 's|.* (/proc/[0-9]+)/exe -> .*/etcd[^/]*$|\1|p'); do
        if shares_network "$process" || is_published "$process" 2>/dev/null; then echo "$process"; fi
    done
}
# shellcheck disable=SC3013 # dash and busybox have -ef
shares_network() { [ "$1/ns/net" -ef /proc/self/ns/net ]; }
# is_published PROCESS: whether its peers reach it at an address or the name of this host, as with `docker run -p`.
is_published() {
    own=$(uname -n; ip -o address show scope global | awk '{ sub("/.*", "", $4); print $4 }')
    { tr '\000' '\n' <"$1/cmdline"; variables_of "$1"; config_of "$1"; } |
        awk 'wanted { print } { name = tolower($0); wanted = name ~ /^--?initial-advertise-peer-urls$/ }
            name ~ /initial.advertise.peer.urls/' |
        grep -oE '://[^/, ]+:[0-9]+' | sed -E 's,^://\[?,,; s/\]?:[0-9]+$//' | grep -qxF -e "$own"
}
# variables_of PROCESS: prints its variables for etcd. Scripts keep passwords for etcd's clients among them.
variables_of() { tr '\000' '\n' <"$1/environ" | sed -nE '/^[^=]*(PASS|SECRET)/d; /^ETCD_/p'; }
# config_path PROCESS: prints the path of its --config-file, as the process sees it.
config_path() {
    cat "$1/environ" "$1/cmdline" | tr '\000' '\n' |
        sed -nE 's/^(ETCD_CONFIG_FILE|--?config-file)=//p; /^--?config-file$/{n;p;}' | tail -n 1
}
# config_of PROCESS: prints this file.
config_of() {
    named=$(config_path "$1")
    case $named in '') return 0 ;; /*) named=$1/root$named ;; *) named=$1/cwd/$named ;; esac
    [ ! -f "$named" ] || head -c 262144 "$named"
}
# mounts_of PROCESS: if it runs in a container, prints its mounts, and those of the host on the same devices.
mounts_of() {
    # shellcheck disable=SC3013 # as above
    [ "$1/root" -ef / ] ||
        awk 'NR == FNR { print "own " $0; used[$3]; next } $3 in used { print "host " $0 }' "$1/mountinfo" /proc/self/mountinfo
}
# show_process PROCESS: prints all of that, each line after a word for its kind. `show_flags` leaves out the mounts.
show_process() { show_flags "$1"; mounts_of "$1"; }
show_flags() {
    printf 'process %s\n' "${1#/proc/}"
    readlink "$1/exe" | sed 's,.*/,program ,'
    shares_network "$1" || echo 'network own'
    readlink "$1/cwd" | sed 's/^/directory /'
    tr '\000' '\n' <"$1/cmdline" | sed 's/^/word /'
    variables_of "$1" | sed 's/^/variable /'
    config_of "$1" | awk '{ print "config " $0 }'
}
show_processes() {
    for each in $(etcd_processes); do show_process "$each"; done 2>/dev/null
    return 0
}
# show_starters: the same, each with its service. boot.sh provides `unit_of` and `starter`.
show_starters() {
    for each in $(etcd_processes); do
        show_process "$each"
        unit=$(unit_of "$each")
        [ -z "$unit" ] || [ ! -d /run/systemd/system ] || starter "$unit"
    done 2>/dev/null
    return 0
}
