# shellcheck shell=sh
# Asks the host's API server for objects, and prints only the HTTP status of each.
: "${certificate?}" "${key?}" "${seconds?}"

# ask URL: prints a line with the status; 000 if there is no answer. The server is the host's own, and is not verified.
ask() {
    curl -q --silent --insecure --globoff --noproxy '*' --max-time "$seconds" --cert "$certificate" --key "$key" \
        --header 'Accept: application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1' \
        --output /dev/null --write-out '%{http_code}\n' --url "$1"
}

command -v curl >/dev/null && [ -r "$certificate" ] && [ -r "$key" ] || exit 0
