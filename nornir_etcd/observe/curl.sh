# shellcheck shell=sh
# Sends HTTP requests from the host, so that its private keys stay on it.
: "${token?}" "${seconds?}" "${limit?}"

# Nothing secret is sent, so the server is not verified, as in a kubelet's probes.
request() {
    curl -q --silent --show-error --insecure --globoff --noproxy '*' --max-time "$seconds" \
        --write-out '\n%{http_code}' "$@" 2>&1
}

# get URL [CERTIFICATE KEY]...: prints the body, the status and curl's exit code. It tries the certificates that are
# there until one is accepted, and at last none.
get() {
    url=$1
    shift
    while :; do
        if [ $# -eq 0 ]; then answer=$(request --url "$url"); code=$?; break; fi
        if [ -r "$1" ] && [ -r "$2" ]; then
            answer=$(request --cert "$1" --key "$2" --url "$url")
            code=$?
            # 7 and 28: it does not answer at all.
            case $code:${answer##*[!0-9]} in 0:401 | 0:403) ;; 0:* | 7:* | 28:*) break ;; esac
        fi
        shift 2
    done
    printf '%s' "$answer" | tail -c "$limit"
    printf ' %s\n%s\n' "$code" "$token"
}

command -v curl >/dev/null || exit 0
