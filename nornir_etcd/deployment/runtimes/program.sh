# shellcheck shell=sh
# Prints the path of the binary $0 of a release. It looks in the folders of the image's tag and of the release. For
# clusters that another tool built, it then looks beside the etcd that `unit` runs. It needs identity.sh.
: "${releases?}" "${tag?}" "${release?}" "${unit?}"

# is_of BINARY: whether a binary has the expected release. A script is never run, because it may start a container.
is_of() {
    head -c 4 "$1" 2>/dev/null | grep -q ELF || return
    { "$1" --version 2>/dev/null || "$1" version 2>/dev/null; } | grep -q "ersion: $release\$"
}
running=$(pid=$(unit_etcd "$unit") && has_host_files "$pid" && beside_program "$pid" "$0")
for folder in "$releases/$tag" "$releases/$release" "$releases/$release"-* "$releases/v$release" "$releases/v$release"-* \
    "${running%/*}" /usr/local/bin; do
    ! is_of "$folder/$0" || { echo "$folder/$0" && exit; }
done
echo "Error: no $0 of etcd $release on this host; copy it to /usr/local/bin" >&2
exit 1
