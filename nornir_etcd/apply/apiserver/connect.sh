# shellcheck shell=sh
# Checks that this host can connect to the ports of other members. It reports nothing if bash or timeout is missing.
: "${seconds?}"

# can_connect ADDRESS PORT: prints ADDRESS:PORT if the connection fails.
can_connect() {
    command -v bash >/dev/null && command -v timeout >/dev/null || return 0
    # shellcheck disable=SC2016 # bash expands it
    timeout "$seconds" bash -c ': <"/dev/tcp/$1/$2"' bash "$1" "$2" 2>/dev/null || echo "$1:$2"
}
