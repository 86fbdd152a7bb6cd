# shellcheck shell=sh
# Removes etcd from a host. Each function prints a removed path after `- `, and the new path of its content after `+ `.
# With `dry` it only prints. With `purge` it deletes the data instead of renaming it.
: "${dry?}" "${purge?}"

act() { [ -n "$dry" ] || { attempt "$@"; persist "${1%/*}/"; }; }
is_there() { [ -L "$1" ] || [ -e "$1" ]; }
is_folder() { [ -d "$1" ] && [ ! -L "$1" ]; }
is_mounted() {
    real=$(readlink -f "$1")
    while read -r _ at _; do [ "$at" != "$real" ] || return 0; done </proc/self/mounts
    return 1
}
drop() { act "$@"; printf '%s\n' "- $1"; }
remove() { ! is_there "$1" || drop "$1" rm -f "$1"; }
remove_link() { [ ! -L "$1" ] || [ "$(readlink "$1")" != "$2" ] || remove "$1"; }
remove_empty() { ! is_folder "$1" || [ "$(ls -A "$1")" != "${2-}" ] || drop "$1" rmdir "$1"; }
remove_tree() { ! is_folder "$1" || drop "$1" rm -rf "$1"; }
remove_file() {
    remove_link "$1/$2" "..data/$2"
    for folder in "$1"/..[0-9]*T*Z-*; do remove "$folder/$2"; done
}
remove_folder() {
    for left in "$1"/.nornir-etcd-*; do remove "$left"; done
    for folder in "$1"/..[0-9]*T*Z-*; do remove_tree "$folder"; done
    [ ! -L "$1/..data" ] || remove "$1/..data"
    remove_empty "$1"
}
# keep_files FOLDER PATH...: moves files to a new folder that only root may enter.
keep_files() {
    kept=$1; shift
    for path; do
        is_there "$path" || continue
        is_folder "$kept" || act "$kept" mkdir -p -m 700 "$kept"
        act "$path" mv "$path" "$kept"
        printf '%s\n' "- $path" "+ $kept/${path##*/}"
    done
}
remove_dated() { for left in "$1"-[0-9]*T*Z*; do remove "$left"; done; }
remove_purged() { for left in "$1"[0-9]*T*Z*; do remove_tree "$left"; done; }
set_aside() {
    { [ ! -L "$1" ] && ! is_mounted "$1"; } ||
        fail "$1" 'is a link or a mount point and cannot be renamed: move what is in it elsewhere and run again'
    aside=$1$2
    count=2
    while is_there "$aside"; do aside=$1$2-$count count=$((count + 1)); done
    act "$1" mv -T "$1" "$aside"
    [ -z "$purge" ] || act "$aside" rm -rf "$aside"
    printf '%s\n' "- $1"
    [ -n "$purge" ] || printf '%s\n' "+ $aside"
}
# clear_data DATA SUFFIX [ENTRY...]: sets the data aside. With entries that must stay, only its folder member.
clear_data() {
    [ -d "$1" ] || return 0
    what=$1
    # A link or a mount point was set up on purpose, and a new member needs it.
    if [ -L "$1" ] || is_mounted "$1" || [ $# -gt 2 ]; then what=$1/member; fi
    gone=
    [ -z "$dry" ] || ! is_folder "$1/member" || gone=member
    if [ -z "$(ls -A "$1/member/" 2>/dev/null)" ]; then remove_empty "$1/member"
    elif [ -n "$purge" ]; then set_aside "$1/member" "$2"  # nothing else in the directory was identified
    else set_aside "$what" "$2"; return; fi
    [ "$what" != "$1" ] || remove_empty "$1" "$gone"
}
# refuse_running DATA SCRIPT DEFINITION...: fails unless the script confirms that no etcd runs, and nothing uses the
# data or can start on it. It needs unused.sh.
refuse_running() {
    (eval "$2") >/dev/null 2>&1 || fail "$1" 'an etcd may be using it again: nothing was removed'
    folder=$1/member; shift 2
    require_unused "$folder" "$@"
}
