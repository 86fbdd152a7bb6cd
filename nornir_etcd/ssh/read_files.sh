# shellcheck shell=sh
# Prints files: for each a line with its mode and path, then its content in hexadecimal.

# show PATH: prints one file. A path that does not exist is skipped.
show() {
    [ -e "$1" ] || return 0
    [ -f "$1" ] || fail "$1" 'is not a file'
    mode=$(stat -L -c %a "$1" 2>/dev/null) || mode=600
    printf 'file %s %s\n' "$mode" "$1"
    why=$({ od -An -v -tx1 "$1" >&3; } 2>&1) || fail "$1" "cannot be read: ${why%%"$newline"*}"
}
exec 3>&1
