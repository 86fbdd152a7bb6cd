# shellcheck shell=sh
# Finds out where a member's log is. It needs identity.sh, rights.sh and sources.sh.
# `output` is one of etcd's --log-outputs, and `host_file` its path on the host, if that is known.
: "${output?}" "${host_file?}" "${unit?}" "${container?}" "${runtime?}" "${logger?}"

# use_zone_of PID: takes over the time zone of a process or else of the unit, because the times of capnslog have none.
use_zone_of() {
    if [ -z "$1" ]; then
        [ -n "$unit" ] || return 0
        zone=$(systemctl show --property=Environment "$unit" | sed -n 's/.*[= ]TZ=\([^ ]*\).*/\1/p')
        [ -z "$zone" ] || export TZ="$zone"
    elif zone=$(tr '\0' '\n' <"/proc/$1/environ" | grep '^TZ='); then
        export TZ="${zone#TZ=}"
    elif has_host_files "$1"; then
        unset TZ
    elif [ -f "/proc/$1/root/etc/localtime" ]; then
        export TZ=":/proc/$1/root/etc/localtime"
    else
        export TZ=UTC
    fi
}

# member_log PID: sends the member's log. PID is empty if etcd does not run.
member_log() {
    pid=$1
    [ -z "$pid" ] || [ -n "$unit" ] || unit=$(unit_of "$pid")
    case $output in
    default | stderr | /dev/stderr) stream_log 2 ;;
    stdout | /dev/stdout) stream_log 1 ;;
    systemd/journal) member_journal ;;
    *) output_file ;;
    esac
}

member_journal() {
    if [ -n "$unit" ]; then send_journal "--unit=$unit"; else send_journal "_PID=$pid"; fi
}

output_file() {
    case $pid:$output in
    :*) send_rotated plain "$host_file" ;;
    *:/*) send_rotated plain "/proc/$pid/root$output" ;;
    *) send_rotated plain "/proc/$pid/cwd/$output" ;;
    esac
}

# stream_log DESCRIPTOR: sends what etcd has written to its stdout or stderr.
stream_log() {
    stream=/proc/${pid:-none}/fd/$1
    # The host may itself be a container, whose ID is then in all cgroups.
    [ -n "$container" ] || [ -z "$pid" ] || has_host_files "$pid" ||
        container=$(grep -oE '[0-9a-f]{64}' "/proc/$pid/cgroup" | tail -n 1)
    if [ ! -S "$stream" ] && is_capnslog_in_journal; then
        mark note elections
        member_journal
    elif [ -f "$stream" ]; then
        path=$(readlink "$stream")
        send_rotated plain "/proc/$pid/root${path% (deleted)}" "$stream"
    elif [ -n "$container" ]; then
        container_log
    elif [ -z "$pid" ] && [ -n "$unit" ]; then
        stopped_unit_log
    elif [ -S "$stream" ] || { [ -p "$stream" ] && [ -n "$unit" ]; }; then
        member_journal
    else
        mark note nowhere
    fi
}

# In a child of systemd, capnslog writes to the journal wherever stderr leads. Only raft's messages go to stderr.
is_capnslog_in_journal() {
    [ "$logger" != zap ] && [ "$output" = default ] && [ -n "$unit" ] && [ -n "$pid" ] &&
        [ "$(systemctl show --property=MainPID "$unit")" = "MainPID=$pid" ] &&
        release_of "$pid" | grep -q 'Version: 3[.]4[.]'
}

# `systemctl show` omits the path of StandardOutput.
unit_setting() { systemctl cat "$unit" | sed -n "s/^$1 *= *//p" | tail -n 1; }

stopped_unit_log() {
    target=$(unit_setting StandardError)
    case $target in '' | inherit) target=$(unit_setting StandardOutput) ;; esac
    case $target in *:/*) send_rotated plain "${target#*:}" ;; *) member_journal ;; esac
}

container_log() {
    if [ "$runtime" = docker ]; then
        for id in $(docker_static etcd .ID -a); do send_docker "$id"; done
    elif [ "$runtime" != containerd ] && in_time docker inspect "$container" >/dev/null; then
        send_docker "$container"
    else
        send_pod "$(in_time crictl inspect "$container" | sed -n 's/^ *"logPath": "\(\/.*\)",*$/\1/p' | head -n 1)"
    fi
}
