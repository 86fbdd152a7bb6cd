# shellcheck shell=sh disable=SC2154 # script.py sets the variables
# Samples a host for $duration, in steps of $interval (hundredths of a second). It ends when its stdin is closed.
# All paths are relative to $root, so that recorded files can stand in for the kernel's.

# show_topology: prints the numbers and names of the block devices, and what each consists of.
show_topology() {
    grep -sH '' sys/block/*/dev sys/block/*/*/dev sys/block/*/dm/name
    printf '%s\n' sys/block/*/slaves/* sys/fs/btrfs/*/devices/*
}
# as_records PREFIX: writes each line by itself, so that it does not mix with those of the samplers.
as_records() { awk -v prefix="$1" 'NR <= 20000 { print prefix "\t" $0; fflush() }'; }
# sample NAME PROGRAM: runs a sampler, and reports its exit status.
sample() {
    awk "$2"
    printf 'end\t%s\t%s\n' "$1" $?
}

cd "$root" || exit
awk 'BEGIN {}' || exit
read -r uptime _ <proc/uptime || exit
printf 'begin\t%s\t%s\t%s\n' "$uptime" "$(getconf PAGESIZE 2>/dev/null || echo 4096)" "$(id -u)"
read -r _ || exit
exec 2>/dev/null
export script_pid=$$ duration interval member_pid database wal peer_sockets peer_targets client_sockets
export find_member children_functions

sample member "$member_program" &
sample neighbours "$neighbours_program" &
show_topology | as_records block &
for name in $peer_names; do
    { getent ahosts "$name" || getent hosts "$name"; } | as_records "address\\t$name" &
done
# The samplers notice within a second that this shell has ended.
read -r _
