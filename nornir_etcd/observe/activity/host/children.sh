# shellcheck shell=sh
# Catches short processes at work. It reads with the shell's builtins, because they may end before a program starts.

# show_lines FILE...: prints files as `grep -H` does.
show_lines() {
    for file; do
        while read -r line; do printf '%s:%s\n' "$file" "$line"; done <"$file"
    done
}
# has_used_disk PID: whether a process has read from a disk, or written to one.
has_used_disk() {
    while read -r line; do
        case $line in 'read_bytes: '[1-9]* | 'write_bytes: '[1-9]*) return 0 ;; esac
    done <"proc/$1/io"
    return 1
}
# add_working PID TEST: adds a few descendants that run or wait for a disk, and pass a test, to $pids.
add_working() {
    children=''
    read -r children <"proc/$1/task/$1/children"
    for child in $children; do
        [ ${#pids} -lt 24 ] || return
        read -r stat <"proc/$child/stat" || continue
        case ${stat##*) } in [RD]*)
            if "$2" "$child"; then
                show_lines "proc/$child/fdinfo/1" "proc/$child/io" "proc/$child/fdinfo/0" "proc/$child/fdinfo/2"
                printf 'proc/%s/first_stat:%s\n' "$child" "$stat"
                pids="$pids $child"
            fi ;;
        esac
        add_working "$child" "$2"
    done
}
# await_children PID TEST TRIES: sets $pids to such descendants, and to the process itself.
await_children() {
    pids=''
    tries=$3
    add_working "$1" "$2"
    while [ -z "$pids" ] && [ $((tries -= 1)) -gt 0 ] && sleep 0.01; do add_working "$1" "$2"; done
    pids=${pids:+$pids $1}
}
