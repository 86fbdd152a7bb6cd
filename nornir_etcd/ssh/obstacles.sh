# shellcheck shell=sh
# These functions find out why a file could not be replaced by a rename, without writing anything. ssh/obstacles.py has
# the remedy for each cause.

# find_mount PATH: sets `mount` to the mount point that contains PATH, and `options` to its mount options. PATH must
# have no symlinks. A rename cannot cross mounts, even if both belong to the same file system.
find_mount() {
    mount='' options=''
    [ -r /proc/self/mounts ] || return 0
    while read -r _ place _ flags _; do
        case $1/ in "${place%/}"/*) [ "${#place}" -lt "${#mount}" ] || mount=$place options=$flags ;; esac
    done </proc/self/mounts
}
# locate PATH [KEPT]: sets `real` to PATH with all symlinks resolved. If PATH was a symlink that has been removed, and
# KEPT is a saved copy of that symlink, the copy is followed instead, and `link` is set to its target.
locate() {
    real=$1 link=''
    if [ ! -e "$1" ] && [ ! -L "$1" ] && [ -L "${2-}" ]; then
        link=$(readlink "$2")
        case $link in /*) real=$link ;; *) real=${1%/*}/$link ;; esac
        [ -f "$real" ] || real=$1 link=''
    fi
    real=$(readlink -f "$real") || real=$1
}
# lock PATH: prints why a file, or the files in a folder, are locked against replacement, for example by chattr +i.
lock() {
    attributes=$(lsattr -d "$1" 2>/dev/null)
    case ${attributes%% *} in
        *i*) echo "$1 is immutable" ;;
        *a*) echo "$1 is append-only" ;;
        *) [ "$(id -u)" != 0 ] && [ -f "$1" ] || [ -w "$1" ] || echo "$1 is immutable, or closed to this user" ;;
    esac
}
# obstacle REAL BYTES: prints why a file of this size cannot be written to the resolved path REAL; nothing if it can.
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
    # Reserved blocks count as free, because root may use them. A file system without a limit reports a total of 0.
    stat -f -c '%b %f %S %c %d' "$folder" 2>/dev/null | {
        read -r blocks free size inodes free_inodes || exit 0
        if [ "$blocks" -gt 0 ] && [ $((free * size)) -lt "$2" ]; then echo "no space left at $mount"
        elif [ "$inodes" -gt 0 ] && [ "$free_inodes" -eq 0 ]; then echo "no space left at $mount: no free inode"; fi
    }
)
# staging_for REAL WATCHED STAGING: sets `folder` to the folder for the temporary copy of REAL. That is REAL's own
# folder, or STAGING if REAL is in WATCHED, which a kubelet reads. It fails with the reason in `why` if STAGING is
# needed but is on another mount than WATCHED.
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
# checksum PATH: prints the line of sha256sum for the content of a file.
checksum() { sha256sum 2>/dev/null <"$1"; }
# has_content PATH SHA256: succeeds if PATH is a regular file with this digest.
has_content() { [ -f "$1" ] && [ "$(checksum "$1")" = "$2  -" ]; }

# can_write PATH BYTES [SHA256 WATCHED STAGING KEPT]: prints a line if `stage_rewrite` of push.sh would fail.
can_write() {
    locate "$1" "${6-}"
    ! has_content "$real" "${3-}" || return 0
    # A symlink is itself moved out of the kubelet's folder and back, so its own folder is checked, not its target's.
    if staging_for "$(readlink -f "${1%/*}")/" "${4-}" "${5-}"; then why=$(obstacle "$real" "$2"); fi
    [ -z "$why" ] || printf '%s: %s\n' "$1" "$why"
}
