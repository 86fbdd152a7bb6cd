# shellcheck shell=sh
# Tries the ports of other members from this host. Without bash and timeout, it reports nothing.
: "${seconds?}"

# can_connect ADDRESS PORT: prints both if there is no connection.
can_connect() {
    command -v bash >/dev/null && command -v timeout >/dev/null || return 0
    # shellcheck disable=SC2016 # bash expands it
    timeout "$seconds" bash -c ': <"/dev/tcp/$1/$2"' bash "$1" "$2" 2>/dev/null || echo "$1:$2"
}
