# shellcheck shell=sh
# Runs a program in `directory` as the transient scope `name`, which `systemctl kill` can end. Unlike a service, a scope
# keeps the caller's streams and SELinux domain. With `isolated`, the program has no network but its own loopback.
: "${name?}" "${directory?}" "${isolated?}"

cd "$directory" || exit
# shellcheck disable=SC2016 # the inner shell expands it
[ -z "$isolated" ] || set -- unshare --net sh -c 'ip link set lo up && exec "$0" "$@"' "$@"
# etcd would take a variable such as ETCD_NAME in root's environment for a flag.
exec env -i PATH="$PATH" systemd-run --quiet --scope --collect --unit="$name" "$@"
