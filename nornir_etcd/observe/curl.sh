# shellcheck shell=sh
# Sends HTTP requests from the host, so that its private keys stay on it. They have the rights and the files of the process
# `owner`, which has `started` at that time; without one, those of this script. It needs rights.sh.
: "${token?}" "${seconds?}" "${limit?}" "${owner:=$$}" "${started?}"

# request URL [CERTIFICATE KEY]: nothing secret is sent, so the server is not verified, as in a kubelet's probes. etcd's
# peer port offers HTTP/2, and does not speak it. Returns 125 if the files cannot be read.
request() {
    [ -z "$started" ] || [ "$(start_of "$owner")" = "$started" ] || { echo 'curl: the process has ended'; return 7; }
    with_files_of "$owner" $((seconds + 1)) "${2-}" "${3-}" curl -q --silent --show-error --http1.1 --insecure --globoff \
        --proto =http,https --noproxy '*' --max-time "$seconds" --write-out '\n%{http_code}' --url "$1" \
        ${2:+--cert /proc/self/fd/5 --key /proc/self/fd/6}
} 2>&1

# get URL [CERTIFICATE KEY]...: prints the body, the status and curl's exit code. It tries the certificates that are
# there until one is accepted; if there is none, it sends none.
get() {
    url=$1 code=''
    shift
    while [ $# -gt 0 ]; do
        response=$([ -n "$1" ] && [ -n "$2" ] || exit 125; request "$url" "$1" "$2")
        status=$?
        shift 2
        [ "$status" != 125 ] || continue
        answer=$response code=$status
        # 7 and 28: it does not answer at all.
        case $code:${answer##*[!0-9]} in 0:401 | 0:403) ;; 0:* | 7:* | 28:*) break ;; esac
    done
    [ -n "$code" ] || { answer=$(request "$url"); code=$?; }
    printf '%s' "$answer" | tail -c "$limit"
    printf ' %s\n%s\n' "$code" "$token"
}

command -v curl >/dev/null || exit 0
