# shellcheck shell=sh
# This file lets a script clean up, no matter how the script ends.

# finally SCRIPT: runs SCRIPT when the calling script exits. If SCRIPT fails, or if the caller is killed with SIGKILL, a
# detached guard process runs SCRIPT every second until it succeeds, for at most an hour. The guard needs no disk space.
finally() {
    last=$1 detach=$(command -v setsid)
    # shellcheck disable=SC2016 # the guard expands it
    $detach sh -c 'trap "" HUP INT TERM PIPE
        while kill -0 "$1"; do sleep 0.2 || sleep 1; done
        tries=3600
        until sh -c "$2" || [ "$tries" -eq 0 ]; do tries=$((tries - 1)); sleep 1; done' \
        nornir-etcd-guard "$$" "$last" </dev/null >/dev/null 2>&1 &
    guard=$! code=0
    trap 'code=$?; trap "" HUP INT TERM PIPE; sh -c "$last" || exit 1; kill -KILL "$guard"; exit "$code"' EXIT
    trap 'exit 129' HUP INT TERM PIPE
}
