# shellcheck shell=sh
# Shows the settings of a running etcd: its arguments, environment and configuration file. It needs identity.sh.

# variables_of PID [PREFIX]: prints the process's ETCD_ variables. It omits passwords, which scripts keep there for
# etcd's clients, and empty variables, which etcd ignores.
variables_of() { tr '\000' '\n' <"/proc/$1/environ" | sed -nE "/^[^=]*(PASS|SECRET)/d; s/^ETCD_[^=]*=./${2-}&/p"; }
# config_path PID: prints the path of --config-file, as the process sees it.
config_path() {
    cat "/proc/$1/environ" "/proc/$1/cmdline" | tr '\000' '\n' |
        sed -nE 's/^(ETCD_CONFIG_FILE|--?config-file)=//p; /^--?config-file$/{n;p;}' | tail -n 1
}
# member_config PID: prints the process's configuration file, which is read as root.
member_config() {
    named=$(config_path "$1")
    case $named in '') return 0 ;; /*) named=/proc/$1/root$named ;; *) named=/proc/$1/cwd/$named ;; esac
    [ ! -f "$named" ] || head -c 262144 "$named"
}
# mounts_of PID: for a process in a container, prints its mounts, and the host's mounts of the same devices.
mounts_of() {
    has_host_files "$1" || awk 'NR == FNR { print "own " $0; used[$3]; next } $3 in used { print "host " $0 }' \
        "/proc/$1/mountinfo" /proc/self/mountinfo
}
# show_process PID FUNCTION: prints a process's settings. FUNCTION prints its configuration file. Every line begins with
# a word for its kind, even if a value has line breaks, so that no process can forge lines about another one.
show_process() {
    echo "process $1"
    readlink "/proc/$1/exe" | sed 's,.*/,,; s/^/program /'
    shares "$1" net || echo 'network own'
    readlink "/proc/$1/cwd" | sed 's/^/directory /'
    given=$(tr '\000' '\n' <"/proc/$1/cmdline" | awk '{ print "word " $0 }'; variables_of "$1" 'variable ')
    printf '%s\n' "$given"
    case $given in *-config-file* | *ETCD_CONFIG_FILE*) "$2" "$1" | awk '{ print "config " $0 }' ;; esac
}
# show_members PID...: prints the settings and the mounts of members.
show_members() {
    for each; do
        show_process "$each" member_config
        mounts_of "$each"
    done 2>/dev/null
    return 0
}
