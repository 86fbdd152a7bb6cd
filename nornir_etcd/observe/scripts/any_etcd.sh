# shellcheck shell=sh
# Shows all etcd processes of a host. Any user or Pod may have started one, so their binaries are never run, and their
# files are read with the permissions of the process. It needs identity.sh, rights.sh and processes.sh.

# all_etcds: prints the IDs of the etcd processes. A container with its own network counts as another host, unless its
# ports are published.
all_etcds() { etcd_candidates | those has_data | those is_on_this_host; } 2>/dev/null
# has_data PID: whether the process has a database open, unlike a proxy, a tool, or another program named etcd.
has_data() { list_links "/proc/$1/fd" | grep -qE '/snap/[^/]*db[^/]*$'; }
is_on_this_host() { shares "$1" net || is_published "$1"; }
# is_published PID: whether the process advertises an address or the name of this host, as with `docker run -p`.
is_published() {
    own=$(uname -n; ip -o address show scope global | awk '{ sub("/.*", "", $4); print $4 }')
    { tr '\000' '\n' <"/proc/$1/cmdline"; variables_of "$1"; any_config "$1"; } |
        awk 'wanted { print } { name = tolower($0); wanted = name ~ /^--?initial-advertise-peer-urls$/ }
            name ~ /initial.advertise.peer.urls/' |
        grep -oE '://[^/, ]+:[0-9]+' | sed -E 's,^://\[?,,; s/\]?:[0-9]+$//' | grep -qxF -e "$own"
}
# any_config PID: prints the process's configuration file, if the process itself may read it.
any_config() {
    named=$(config_path "$1")
    case $named in '') return 0 ;; /*) ;; *) named=$(readlink "/proc/$1/cwd")/$named ;; esac
    with_files_of "$1" 5 "$named" '' head -c 262144 /proc/self/fd/5
}
# show_etcds: prints the settings, the start time and the service of each etcd. starter.sh provides `starter`.
show_etcds() {
    for each in $(all_etcds); do
        started=$(start_of "$each")
        show_process "$each" any_config
        echo "started $started"
        unit=$(unit_of "$each")
        [ -z "$unit" ] || [ ! -d /run/systemd/system ] || starter "$unit"
    done 2>/dev/null
    return 0
}
