# shellcheck shell=sh
# Lets on_host.sh use the binaries of an image on the host. They run as root, in a folder on the host's disk.
: "${folder?}"

# shellcheck disable=SC2034 # on_host.sh reads `owner`
find_programs() {
    owner=0:0
    [ ! -L "${folder%/*}" ] || unfit "${folder%/*} is a link, but must be a directory that root owns"
    attempt "${folder%/*}" mkdir -p "${folder%/*}"
    # Remove the folders of earlier test restores that a power loss has left behind.
    find "${folder%/*}" -maxdepth 1 -name 'rehearsal-*' -mmin +1440 -exec rm -rf {} +
}
