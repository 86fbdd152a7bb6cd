# shellcheck shell=sh
# Finds the processes that use a member's files.

# holders FILE...: prints the IDs of the processes that have one of the files open, under its own name or as `db`. In a
# container, its folder may be different.
# shellcheck disable=SC2012,SC3013 # one process for all links; dash and busybox have -ef
holders() (
    set +f
    names=/db/
    for file; do names=$names${file##*/}/; done
    ls -l /proc/[0-9]*/fd /dev/null 2>/dev/null |
        awk -v names="$names" '/^\/proc\// { folder = substr($0, 1, length($0) - 1) }
            / -> \// {
                name = $0; sub(/ \(deleted\)$/, "", name); sub(/.*\//, "", name)
                if (index(names, "/" name "/")) { sub(/ -> .*/, ""); print folder "/" $NF }
            }' |
        while read -r link; do
            for file; do [ ! "$link" -ef "$file" ] || echo "$link"; done
        done | cut -d / -f 3 | sort -un
)
