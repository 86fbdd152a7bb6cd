# shellcheck shell=sh
# Finds out what would keep a file from being replaced by a rename, without writing anything. ssh/obstacles.py has the
# remedy for each cause.

# find_mount PATH: stores the mount that has a path without links in `mount`, and its options in `options`. A rename
# does not cross mounts, not even two of the same file system.
find_mount() {
    mount='' options=''
    [ -r /proc/self/mounts ] || return 0
    while read -r _ place _ flags _; do
        case $1/ in "${place%/}"/*) [ "${#place}" -lt "${#mount}" ] || mount=$place options=$flags ;; esac
    done </proc/self/mounts
}
# locate PATH [KEPT]: stores in `real` the file that a path leads to. If the path is missing and KEPT is a copy of the
# link that it was, `link` is the target of that link.
locate() {
    real=$1 link=''
    if [ ! -e "$1" ] && [ ! -L "$1" ] && [ -L "${2-}" ]; then
        link=$(readlink "$2")
        case $link in /*) real=$link ;; *) real=${1%/*}/$link ;; esac
        [ -f "$real" ] || real=$1 link=''
    fi
    real=$(readlink -f "$real") || real=$1
}
# lock PATH: prints why not even root may replace a file, or the files in a folder.
lock() {
    attributes=$(lsattr -d "$1" 2>/dev/null)
    case ${attributes%% *} in
        *i*) echo "$1 is immutable" ;;
        *a*) echo "$1 is append-only" ;;
        *) [ "$(id -u)" != 0 ] && [ -f "$1" ] || [ -w "$1" ] || echo "$1 is immutable, or closed to this user" ;;
    esac
}
# obstacle REAL BYTES: prints why a file of this size cannot be put at a path without links; nothing if it can.
obstacle() (
    folder=${1%/*}
    while [ -n "$folder" ] && [ ! -e "$folder" ]; do folder=${folder%/*}; done
    find_mount "$1"
    if [ -e "$1" ] && [ ! -f "$1" ]; then echo "$1 is not a regular file"; exit; fi
    if [ ! -d "${folder:=/}" ]; then echo "$folder is not a directory"; exit; fi
    if [ "$mount" = "$1" ]; then echo "$1 is a mount point"; exit; fi
    case ,$options, in *,ro,*) echo "read-only file system at $mount"; exit ;; esac
    why=$(lock "$folder")
    [ -n "$why" ] || [ ! -e "$1" ] || why=$(lock "$1")
    if [ -n "$why" ]; then echo "$why"; exit; fi
    # Root may also use the reserved blocks. File systems without a limit report none at all.
    stat -f -c '%b %f %S %c %d' "$folder" 2>/dev/null | {
        read -r blocks free size inodes free_inodes || exit 0
        if [ "$blocks" -gt 0 ] && [ $((free * size)) -lt "$2" ]; then echo "no space left at $mount"
        elif [ "$inodes" -gt 0 ] && [ "$free_inodes" -eq 0 ]; then echo "no space left at $mount: no free inode"; fi
    }
)
# staging_for REAL WATCHED STAGING: stores in `folder` where to stage a file: beside it, but never in the folder that a
# kubelet watches. Fails with the reason in `why` if no rename leads from STAGING to there.
staging_for() {
    folder=${1%/*}
    [ -n "$2" ] && [ "$folder" = "$(readlink -f "$2")" ] || return 0
    find_mount "$folder"
    watched_mount=$mount
    folder=$(readlink -f "$3")
    find_mount "$folder"
    why="the kubelet's folder $2 is on another file system than $3"
    [ "$mount" = "$watched_mount" ]
}
# has_content PATH SHA256
has_content() { [ -f "$1" ] && [ "$(sha256sum 2>/dev/null <"$1")" = "$2  -" ]; }

# can_write PATH BYTES [SHA256 WATCHED STAGING KEPT]: prints a line if `stage_rewrite` of push.sh would fail.
can_write() {
    locate "$1" "${6-}"
    ! has_content "$real" "${3-}" || return 0
    # A link is also taken out of the kubelet's folder and put back, so that folder counts, wherever the link leads.
    if staging_for "$(readlink -f "${1%/*}")/" "${4-}" "${5-}"; then why=$(obstacle "$real" "$2"); fi
    [ -z "$why" ] || printf '%s: %s\n' "$1" "$why"
}
