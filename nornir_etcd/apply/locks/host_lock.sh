# shellcheck shell=sh
# Holds the lock in `folder` until it has received no keep-alive signal for a number of seconds.
# Prints `taken` first, or exits with `held NOTE`, `missing TOOL` or `unfit REASON`.
# An empty line on stdin is such a signal, and is echoed. Any other line is appended to the file `history`.
: "${folder?}" "${seconds?}" "${note?}" "${history?}" "${history_bytes?}"

for tool in flock stat timeout; do
    command -v "$tool" >/dev/null || { printf 'missing %s\n' "$tool"; exit; }
done
mkdir "$folder" 2>/dev/null
found=$(stat -c '%F of user %u, mode %a' "$folder" 2>&1)
[ "$found" = "directory of user $(id -u), mode 700" ] || { printf 'unfit %s\n' "$found"; exit; }
# The lock belongs to file descriptor 9 of this shell. Child processes do not inherit it: one that outlived the shell
# would keep the lock.
exec 9<>"$folder/lock"
why=$(flock -n 9 2>&1)
case $?$why in
    0*) ;;
    1) read -r note <"$folder/lock"; printf 'held %s\n' "$note"; exit ;;
    *) printf 'unfit flock: %s\n' "$why"; exit ;;
esac
printf '%s\n' "$note" >"$folder/lock"
echo taken
if [ -f "$history" ] && [ "$(stat -c %s "$history")" -gt "$history_bytes" ]; then
    tail -c $((history_bytes / 2)) "$history" >"$history.new" && sync "$history.new" && mv "$history.new" "$history"
fi 2>/dev/null 9>&-
# A separate process waits for signals, because POSIX read has no time-out. It reads byte by byte, so no signal is lost
# between two such processes.
# shellcheck disable=SC2016 # that process expands it
receive='IFS= read -r line || exit 1; if [ -z "$line" ]; then echo; else printf "%s\n" "$line" >>"$1"; fi; exit 0'
while timeout "$seconds" sh -c "$receive" sh "$history" 2>/dev/null 9>&-; do :; done
: >"$folder/lock"  # while the lock is still held
