# shellcheck shell=sh
# This script prints an empty line, and then connects stdin and stdout to a TCP port until one side closes.
: "${address?}" "${port?}"

if ! command -v bash >/dev/null && command -v nc >/dev/null; then
    echo
    exec nc "$address" "$port"
fi
# shellcheck disable=SC2016 # bash expands it
exec bash -c 'exec 3<>"/dev/tcp/$0/$1" 4<&0 || exit; echo; { cat <&4 >&3; kill $$; } >/dev/null 2>&1 & exec cat <&3' "$address" "$port"
