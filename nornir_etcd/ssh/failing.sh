# shellcheck shell=sh
# These functions end a script with the error line "WORK: PATH: REASON". The variable `work` names the operation.
: "${work?}"

newline='
'
# fail PATH REASON: prints the error line, and exits with status 1.
fail() { printf '%s: %s: %s\n' "$work" "$1" "$2" >&2; exit 1; }
# attempt PATH COMMAND...: runs a command. If it fails, the script fails with the first line of the command's stderr.
attempt() {
    at=$1; shift
    why=$("$@" 2>&1 >/dev/null) || fail "$at" "${why%%"$newline"*}"
}
