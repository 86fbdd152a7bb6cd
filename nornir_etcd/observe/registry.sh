# shellcheck shell=sh
# Asks the registry whether it has an image. Prints `present`, `absent`, or the reason why that is unknown.
: "${containerd?}" "${registry?}" "${repository?}" "${reference?}"

newline='
'

accept='Accept: application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json,'\
' application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json'

# configured: prints the runtime's settings for mirrors and credentials of this registry, which curl cannot use.
configured() {
    for folder in "$registry" "${registry%:*}_${registry##*:}_" _default; do  # containerd accepts HOST_PORT_ too
        grep -hsE '^[[:space:]]*([[]host[.]|server[[:space:]]*=)' "$containerd/certs.d/$folder/hosts.toml"
    done | grep -vE "[\"']https?://$registry/?[\"']"
    grep -hsE "config_path *= *[\"'][^\"']" "$containerd/config.toml" "$containerd"/conf.d/* | grep -vF "$containerd/certs.d"
    grep -hsE "(mirrors|configs)\.[\"']($registry|[*])[\"']" "$containerd/config.toml" "$containerd"/conf.d/*
    grep -hsF "\"$registry\"" "$HOME/.docker/config.json"
}
# No secret is sent, so the certificate does not matter: its CA may be known to the runtime alone.
get() { curl -sSgk --connect-timeout 2 -m 5 "$@"; }
manifest() { get -L -D - -w '\n%{http_code}' -H "$accept" "$@" "$scheme://$registry/v2/$repository/manifests/$reference"; }
asked() { printf '%s\n' "$challenge" | sed -n "s/.*[ ,]$1=\"\([^\"]*\)\".*/\1/p"; }

[ -z "$(configured)" ] || { echo "the runtime has its own settings for $registry"; exit; }
command -v curl >/dev/null || { echo 'no curl'; exit; }
for scheme in https http; do answer=$(manifest 2>&1) && break; done
challenge=$(printf '%s\n' "$answer" | grep -i '^www-authenticate: bearer ')
realm=$(asked realm)
# Only the registry itself may issue the token. Otherwise it could make the host read a secret elsewhere and send it.
case $realm in "$scheme://$registry/"*)
    token=$(get -G --data-urlencode "service=$(asked service)" --data-urlencode "scope=$(asked scope)" "$realm" |
        sed -n 's/.*"\(access_\)\{0,1\}token" *: *"\([^"]*\)".*/\2/p')
    answer=$(printf 'Authorization: Bearer %s\n' "$token" | manifest -H @- 2>&1) ;;
esac
case $answer in
    *"$newline"200) echo present ;;
    *'"errors"'*"$newline"404) echo absent ;;
    *) echo "$registry answers with status ${answer##*"$newline"}" ;;
esac
