# shellcheck shell=sh
# Finds the processes that use a database.

# holders FILE: prints the IDs of the processes that have FILE open under the name `db`. In a container, its path may be
# different.
# shellcheck disable=SC2012,SC3013 # one process for all links; dash and busybox have -ef
holders() (
    set +f
    ls -l /proc/[0-9]*/fd /dev/null 2>/dev/null |
        awk '/^\/proc\// { folder = substr($0, 1, length($0) - 1) }
            / -> .*\/db( \(deleted\))?$/ { sub(/ -> .*/, ""); print folder "/" $NF }' |
        while read -r link; do [ ! "$link" -ef "$1" ] || echo "$link"; done | cut -d / -f 3 | sort -un
)
