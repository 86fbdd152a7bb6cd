# shellcheck shell=sh
# Runs the file `script` in `folder` as the transient unit `name`. Each line of the file `settings` is a unit property.
: "${folder?}" "${name?}" "${seconds?}"

set -- --quiet --pipe --wait --collect --unit="$name" --description='Trial start of etcd' --property="RuntimeMaxSec=$seconds"
while IFS= read -r setting; do [ -z "$setting" ] || set -- "$@" --property="$setting"; done <"$folder/settings"
# shellcheck disable=SC2002 # with SELinux, D-Bus may not be allowed to pass on a file
cat "$folder/script" | timeout "$seconds" systemd-run "$@" /bin/sh 2>&1
