# shellcheck shell=sh
# Runs the file `script` in `folder` as the transient unit `name`. Each line of the file `settings` is a unit property.
# The output replaces the content of the file `log` there.
: "${folder?}" "${name?}" "${seconds?}"

# systemd opens both files itself, because SELinux does not let D-Bus pass on a pipe, as `systemd-run --pipe` needs.
set -- --quiet --wait --collect --unit="$name" --description='Trial start of etcd' --property="RuntimeMaxSec=$seconds" \
    --property="StandardInput=file:$folder/script" --property="StandardOutput=file:$folder/log" \
    --property=StandardError=inherit
while IFS= read -r setting; do [ -z "$setting" ] || set -- "$@" --property="$setting"; done <"$folder/settings"
: >"$folder/log"
# SELinux chooses the domain of a service by the label of its program. env has that of etcd, and a shell another one.
timeout "$seconds" systemd-run "$@" /usr/bin/env /bin/sh </dev/null >>"$folder/log" 2>&1
