# shellcheck shell=sh
# Sends HTTP requests from the host, so that private keys never leave it. curl gets the permissions and the view of the
# files of the process with the ID `owner` and the start time `started`; by default, those of this script. It needs
# rights.sh.
: "${token?}" "${seconds?}" "${limit?}" "${owner:=$$}" "${started?}"

# request URL [CERTIFICATE KEY]: sends one request, and returns 125 if the files cannot be read. Nothing secret is sent,
# so the server is not verified, as in a kubelet's probes. It uses HTTP/1.1, because etcd's peer port offers HTTP/2 but
# does not support it.
request() {
    [ -z "$started" ] || [ "$(start_of "$owner")" = "$started" ] || { echo 'curl: the process has ended'; return 7; }
    with_files_of "$owner" $((seconds + 1)) "${2-}" "${3-}" curl -q --silent --show-error --http1.1 --insecure --globoff \
        --proto =http,https --noproxy '*' --max-time "$seconds" --write-out '\n%{http_code}' --url "$1" \
        ${2:+--cert /proc/self/fd/5 --key /proc/self/fd/6}
} 2>&1

# get URL [CERTIFICATE KEY]...: prints the body, the status and curl's exit code. It tries the readable certificates
# until the server accepts one. If none is readable, it sends the request without a certificate.
get() {
    url=$1 code=''
    shift
    while [ $# -gt 0 ]; do
        response=$([ -n "$1" ] && [ -n "$2" ] || exit 125; request "$url" "$1" "$2")
        status=$?
        shift 2
        [ "$status" != 125 ] || continue
        answer=$response code=$status
        # With curl's exit codes 7 and 28, the server does not answer at all, so another certificate would not help.
        case $code:${answer##*[!0-9]} in 0:401 | 0:403) ;; 0:* | 7:* | 28:*) break ;; esac
    done
    [ -n "$code" ] || { answer=$(request "$url"); code=$?; }
    printf '%s' "$answer" | tail -c "$limit"
    printf ' %s\n%s\n' "$code" "$token"
}

command -v curl >/dev/null || exit 0
