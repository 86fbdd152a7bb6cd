# shellcheck shell=sh
# Sends HTTP requests from the host, so that its private keys stay on it.
: "${token?}" "${seconds?}" "${limit?}"

# Nothing secret is sent, so the server is not verified, as in a kubelet's probes. etcd's peer port offers HTTP/2, and
# does not speak it.
request() {
    curl -q --silent --show-error --http1.1 --insecure --globoff --noproxy '*' --max-time "$seconds" \
        --write-out '\n%{http_code}' "$@" 2>&1
}

# get URL [CERTIFICATE KEY]...: prints the body, the status and curl's exit code. It tries the certificates that are
# there until one is accepted; if there is none, it sends none.
get() {
    url=$1 code=''
    shift
    while [ $# -gt 0 ]; do
        if [ -r "$1" ] && [ -r "$2" ]; then
            answer=$(request --cert "$1" --key "$2" --url "$url")
            code=$?
            # 7 and 28: it does not answer at all.
            case $code:${answer##*[!0-9]} in 0:401 | 0:403) ;; 0:* | 7:* | 28:*) break ;; esac
        fi
        shift 2
    done
    [ -n "$code" ] || { answer=$(request --url "$url"); code=$?; }
    printf '%s' "$answer" | tail -c "$limit"
    printf ' %s\n%s\n' "$code" "$token"
}

command -v curl >/dev/null || exit 0
