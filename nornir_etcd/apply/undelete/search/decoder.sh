# shellcheck shell=sh
# Runs a second process of a program that runs on this host, until stdin is closed or $seconds have passed. The command
# in $find prints the PID of the first process. This script needs launch.sh.
: "${folder?}" "${seconds?}" "${kibibytes?}" "${find?}"

clean() {
    [ -z "$child" ] || kill -KILL "$child" 2>/dev/null
    wait
    cd / && rm -rf "$folder"
    rmdir "${folder%/*}" 2>/dev/null
}
is_used() { grep -qi ":$(printf %04x "$1") [0:]* 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null; }

# serve NAME CA CERTIFICATE KEY FLAG...: prints the port once the program listens. In a flag, @PORT@ stands for it.
serve() {
    wanted=$1 original=$(eval "$find") child=
    [ -n "$original" ] || fail "$wanted" 'it does not run, or it is unclear which process it is'
    free=$(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo)
    [ "${free:-$kibibytes}" -ge "$kibibytes" ] || fail "$wanted" "it needs $((kibibytes / 1024)) MiB of free memory"
    [ ! -L "${folder%/*}" ] || fail "${folder%/*}" 'is a link, but must be a directory that root owns'
    # Remove folders older than a day, which a power failure has left behind.
    find "${folder%/*}" -maxdepth 1 -name 'decoder-*' -mmin +1440 -exec rm -rf {} + 2>/dev/null
    attempt "$folder" mkdir -p "$folder/run"
    trap clean EXIT
    trap 'exit 129' HUP INT TERM PIPE
    cd "$folder/run" || exit
    printf %s "$2" >cacert.pem; printf %s "$3" >cert.pem; printf %s "$4" >key.pem
    shift 4
    port=$((20000 + $$ % 10000))
    while is_used "$port"; do port=$((port + 1)); done
    for flag; do
        shift
        case $flag in *@PORT@*) flag=${flag%%@PORT@*}$port ;; esac
        set -- "$@" "$flag"
    done
    attempt "$folder" chown "$(ids_of "$original")" ./* .
    launch "$original" "/proc/$original/exe" "$@" >"$folder/log" 2>&1 &
    child=$!
    until is_used "$port"; do
        check_alive
        sleep 0.1 2>/dev/null || sleep 1
    done
    echo "$port"
    timeout "$seconds" cat >/dev/null
    check_alive
}
check_alive() { kill -0 "$child" 2>/dev/null || fail "the temporary $wanted has exited" "$(reason)"; }
# reason: prints the last line of the log, unless the error is about encryption and so may quote a key.
reason() {
    if tail -n 3 "$folder/log" | grep -qi 'encryption'; then echo 'it rejects the configuration for encryption'
    else tail -n 1 "$folder/log" | cut -c 1-400; fi
}
