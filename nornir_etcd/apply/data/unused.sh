# shellcheck shell=sh
# Makes sure that nothing uses a member's data before it is renamed. A process that has the data open would go on
# acknowledging writes, which the renamed files then take away. It needs failing.sh and database.sh.

# require_unused FOLDER DEFINITION...: fails if one of these manifests or units exists, or if any process, however it was
# started, keeps a file in FOLDER open. FOLDER is the folder `member` of a data directory.
require_unused() {
    unused=$1; shift
    for definition; do
        [ ! -f "$definition" ] || fail "$definition" "could start etcd on $unused: move it away, and run this again"
    done
    # A process that has just been stopped, or that only reads, closes its files soon.
    for pause in 0 1 1 1 2; do
        sleep "$pause"
        user=$(set +f; holders "$unused"/snap/* "$unused"/wal/* | head -n 1)
        [ -n "$user" ] || return 0
    done
    fail "$unused" "process $user ($(cat "/proc/$user/comm" 2>/dev/null)) has it open: stop that, and run this again"
}
