# shellcheck shell=sh
# Prints an ID of the current boot, and systemd's state, or "none" without systemd. A container shares the kernel's
# boot_id with its machine, so the ID includes the start time of PID 1 (proc(5), field 22).
read -r kernel </proc/sys/kernel/random/boot_id && read -r init </proc/1/stat || exit
# shellcheck disable=SC2086 # its fields
set -- ${init##*) }
state=none
[ ! -d /run/systemd/system ] || state=$(systemctl is-system-running 2>/dev/null)
echo "$kernel/${20} ${state:-unknown}"
