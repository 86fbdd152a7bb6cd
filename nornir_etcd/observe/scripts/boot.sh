# shellcheck shell=sh
# Shows what a boot would mount and start. It needs identity.sh, starter.sh, and `targets` of survey.sh.
: "${data?}" "${members=}" "${newline=}"

# disks: prints the mounts (except those of containers), fstab, active swap, the systemd units for all these, and their
# resolved paths. Below /run, only the mounts in /run/media and /run/mount count as disks.
disks() (
    IFS=$newline
    table=$(awk '$5 !~ /^\/((proc|sys|dev|snap)(\/|$)|run\/[^m])|\/(pods|plugins|overlay2|containers)\// { print "mount " $0 }' /proc/self/mountinfo
        grep -sH '^[^#]' /etc/fstab /proc/swaps)
    set --
    for path in /etc/systemd/system/*mount /etc/systemd/system/*.swap; do [ ! -e "$path" ] || set -- "$@" "${path##*/}"; done
    set -f
    # systemctl accepts a mount point in place of the name of its unit.
    # shellcheck disable=SC2046 # one path in each line
    [ ! -d /run/systemd/system ] || table=$table$newline$(systemctl show --all \
        -p Id,What,Where,Options,UnitFileState,SourcePath,WantedBy,RequiredBy,InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic \
        -- basic.target multi-user.target swap.target '*.swap' '*.automount' \
        $(printf '%s\n' "$table" | awk '/^mount/ { gsub(/\\040/, " ", $6); print $6 }') "$@")
    printf '%s\n\n' "$table"
    # shellcheck disable=SC2046 # one path in each line
    set -- "$data" /dev/disk $(printf '%s\n' "$table" | awk '{ sub(/^(\/[a-z\/]*:|What=)/, ""); gsub(/"/, "")
        if (split($1, tag, "=") == 2 && $1 ~ /^(PART)?(UUID|LABEL)=/) $1 = "/dev/disk/by-" tolower(tag[1]) "/" tag[2]
        if (/[ \t](nfs|cifs|smb|fuse|ceph|gluster)/) next
        if (/^mount/) $0 = $(NF - 1)
        if (/automount/) $0 = $1
        for (at = 1; at < 3; at++) if ($at ~ /^\/[^\/]/) { gsub(/\\040/, " ", $at); print $at } }')
    # Resolving a path hangs if its server does not answer, so network file systems and automounts were skipped.
    targets -m "$@" | while read -r real; do [ -e "$1" ] && gone=0 || gone=1; printf 'path %s|%s|%s\n' "$gone" "$1" "$real"; shift; done
    for pid in $members; do ! has_host_files "$pid" || list_links "/proc/$pid/exe" "/proc/$pid/fd" | grep -E 'exe ->|wal$'; done
    :
)

# boot [UNIT [DAEMON DAEMON_UNIT]]: prints the data's file system, when init was started, and whether a member's own service starts.
boot() {
    [ ! -d "$data" ] || stat -f -c 'data %T' "$data"
    grep -hE '^(btime|1) ' /proc/stat /proc/1/stat
    [ -d /run/systemd/system ] && [ $# -gt 0 ] || return 0
    echo systemd
    [ $# -gt 1 ] || starter "$1"
}
