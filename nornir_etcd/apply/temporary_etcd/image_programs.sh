# shellcheck shell=sh
# For on_host.sh: the programs are those of an image, which the host has. They run as root, in a folder on its disk.
: "${folder?}"

# shellcheck disable=SC2034 # on_host.sh reads `owner`
find_programs() {
    owner=0:0
    [ ! -L "${folder%/*}" ] || unfit "${folder%/*} is a link, but must be a directory that root owns"
    attempt "${folder%/*}" mkdir -p "${folder%/*}"
    # This removes what a host that lost its power has left.
    find "${folder%/*}" -maxdepth 1 -name 'rehearsal-*' -mmin +1440 -exec rm -rf {} +
}
