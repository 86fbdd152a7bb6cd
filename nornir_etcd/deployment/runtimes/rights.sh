# shellcheck shell=sh disable=SC3013 # dash and busybox have -ef
# Runs commands with no more rights than another process has.

# ids_of PID: prints the real user and group of a process, as chown takes them.
ids_of() { awk '$1 == "Uid:" { printf "%s:", $2 } $1 == "Gid:" { print $2 }' "/proc/$1/status"; }
# start_of PID: prints the start time of a process in ticks since boot, which shows whether its ID has been reused.
start_of() { sed -nE '$s/.*\) ([^ ]+ ){19}([^ ]+).*/\2/p' "/proc/$1/stat"; }
# has_setpriv: whether the host has a setpriv that can change the user. That of busybox cannot.
has_setpriv() { setpriv --help 2>&1 | grep -q reuid; }

# exec_as PID COMMAND...: replaces the shell with a command that has the user and the groups of a process. That user
# could take control of the command, so the command gets neither this script's input nor its variables.
exec_as() {
    ids=$(ids_of "$1") && [ ! -u "/proc/$1/exe" ] || exit 126
    groups=$(awk '$1 == "Groups:" { $1 = ""; sub(/^ /, ""); gsub(/ /, ","); print }' "/proc/$1/status")
    shift
    if [ "${ids%:*}" = "$(id -u)" ]; then
        :
    elif has_setpriv; then
        set -- setpriv --reuid="${ids%:*}" --regid="${ids#*:}" --groups="${groups:-${ids#*:}}" --no-new-privs "$@"
    else # nsenter drops the further groups.
        set -- nsenter -t $$ -n -S "${ids%:*}" -G "${ids#*:}" -- "$@"
    fi
    exec env -i PATH="$PATH" LC_ALL=C GOMAXPROCS="${GOMAXPROCS-}" "$@" </dev/null 3>&- 4>&-
}

# with_files_of PID SECONDS FILE FILE COMMAND...: runs a command as the user of a process, for at most SECONDS. The
# command gets the two files as /proc/self/fd/5 and 6. Each FILE is an absolute path as the process sees it, or empty.
# The exit code is 125 if the process itself could not open a file.
# An absolute link in a container leads to the host's file when it is followed from here. So after a file is opened, it
# must be on one of the container's mounts.
with_files_of() (
    pid=$1
    seconds=$2
    shift 2
    exec 8<"/proc/$pid/root"
    mounts=any
    [ /proc/self/fd/8 -ef / ] || mounts=$(awk '{ printf " %s ", $1 }' "/proc/$pid/mountinfo")
    # shellcheck disable=SC2016 # the other shell expands it
    exec_as "$pid" timeout -s KILL "$seconds" sh -c '
        mounts=$1
        for number in 5 6; do
            shift
            [ -n "$1" ] || continue
            file=/proc/self/fd/8$1
            [ -f "$file" ] && [ -r "$file" ] || exit 125
            eval "exec $number<\"\$file\""
            mount=$(sed -n "s/^mnt_id:[[:space:]]*//p" "/proc/self/fdinfo/$number")
            case $mounts in any | *" ${mount:-none} "*) ;; *) exit 125 ;; esac
        done
        shift
        exec "$@"' sh "$mounts" "$@"
)

# release_of PID: prints the first line of `--version` of a process's binary. This runs the binary, so identity.sh must
# have identified the process.
release_of() { (exec_as "$1" /proc/self/fd/7 --version) 7<"/proc/$1/exe" | head -n 1; }
