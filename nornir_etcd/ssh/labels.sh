# shellcheck shell=sh
# Gives a staged file or folder the SELinux label that it needs at its final path. A rename keeps the label of the place
# where it was staged, which a service or a container may not be allowed to read. These functions need failing.sh.

has_selinux() { [ -e /sys/fs/selinux/enforce ]; }
# label PATH STAGED: gives STAGED, and all in it, the label of what it replaces, or else the policy's label for PATH.
label() { if [ -e "$1" ]; then keep_label "$1" "$2"; else label_by_policy "$1" "$2"; fi; }
label_by_policy() {
    has_selinux || return 0
    if [ -L "$2" ]; then kind='link'; elif [ -d "$2" ]; then kind=dir; else kind='file'; fi
    # Like restorecon, this accepts that the policy has no label for a path, and that a file system stores none.
    chcon -hR "$(matchpathcon -n -m "$kind" "$1" 2>/dev/null)" "$2" 2>/dev/null || :
}
# keep_label PATH STAGED: gives STAGED the label of an existing PATH. A staged file gets that of a symlink's target.
keep_label() {
    has_selinux || return 0
    if [ -L "$2" ]; then context=$(stat -c %C "$1"); else context=$(stat -L -c %C "$1"); fi 2>/dev/null || return 0
    [ "$context" = "$(stat -c %C "$2")" ] || attempt "$1" chcon -hR "$context" "$2"
}
