# shellcheck shell=sh
# Provides `prepare` to trial.sh for a static Pod. The command `sweep` removes what earlier trials have left behind
# after a power loss, and `probe` calls `can_log` for each log file in a folder of the host. It needs labels.sh.
: "${folder?}" "${environment?}" "${config?}" "${sweep?}" "${probe?}"

# can_log PATH UID: fails the trial if that user could not open the member's log. Its groups are not known, so the right
# of any group counts.
can_log() {
    opened=$1
    [ -e "$1" ] || opened=${1%/*}/
    problem="the Pod cannot write to its log $1"
    if [ -d "$1" ] || [ ! -w "$opened" ]; then would_fail "$problem"; fi
    [ "$2" = 0 ] || find -L "$opened" -maxdepth 0 \( -user "$2" -perm -200 -o -perm -020 -o -perm -002 \) | grep -q . ||
        would_fail "$problem"
}

prepare() {
    eval "$sweep" >/dev/null 2>&1
    # The file can be world-readable, because only root can enter the folder. The container mounts the file itself, and
    # may run as another user.
    { printf %s "$environment" >"$folder/environment" && printf %s "$config" >"$folder/config" &&
        chmod 644 "$folder/config"; } || broken "$folder is not writable"
    # With Debian's policy, containerd may only mount files of certain types.
    ! has_selinux || chcon -t container_file_t "$folder/config" 2>/dev/null
    eval "$probe"
}
