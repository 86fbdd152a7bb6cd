# shellcheck shell=sh
# Stops static Pods for a restore, and swaps a member's data. `member` is the folder `member` of the data directory. For
# each move, the functions print the old path after `- ` and the new path after `+ `. Each function can be repeated
# after an interruption at any point. They need progress.sh and unused.sh.
: "${member?}" "${restored?}" "${replaced?}" "${removed?}" "${stamp?}"

is_there() { [ -L "$1" ] || [ -e "$1" ]; }
move() { rename "$1" "$2"; printf -- '- %s\n+ %s\n' "$1" "$2"; }
remove() { ! is_there "$1" || { rm -f "$1"; persist "${1%/*}/"; }; }
# set_aside PATH NAME: renames PATH to NAME, or to NAME-2 and so on if that name is taken.
set_aside() {
    aside=$2 count=2
    while is_there "$aside"; do aside=$2-$count count=$((count + 1)); done
    move "$1" "$aside"
}
is_replaced() { for one in "$member$replaced"*; do [ ! -d "$one" ] || return 0; done; return 1; }

# take_out MANIFEST KEPT: moves a manifest out of the folder that the kubelet watches, so that the kubelet stops the Pod.
take_out() {
    is_there "$1" || return 0
    ! is_there "$2" || set_aside "$2" "$2-$stamp"
    move "$1" "$2"
}
# take_out_etcd MANIFEST KEPT: like take_out, for a member. If the data was already swapped, the manifest belongs to the
# restored data. It is then removed, so that KEPT remains the manifest from before the restore.
take_out_etcd() {
    if is_replaced; then remove "$1"; else take_out "$1" "$2"; fi
}
# end_defragmentation FOLDER FINISH: ends an offline defragmentation in FOLDER, whose script outlives its controller and
# starts the member at its end. FINISH is offline_finish.sh. The script holds the lock until it has ended.
end_defragmentation() {
    [ -d "$1" ] || return 0
    left=120
    until sh -c "$2" && flock -n "${1%/*}" true; do
        [ "$left" -gt 0 ] || fail "$1" 'the script of a defragmentation still works there'
        left=$((left - 1))
        sleep 1
    done
    attempt "$1" rm -rf "$1"
}
# put_in KEPT MANIFEST: moves a manifest back, unless somebody has written another one since.
put_in() {
    is_there "$1" || return 0
    if is_there "$2"; then set_aside "$1" "$1-$stamp"; else move "$1" "$2"; fi
}
# copy_in KEPT MANIFEST: copies a manifest back, so that a member that another tool built starts as it did before.
copy_in() {
    ! is_there "$2" || return 0
    duplicate "$1" "$1.new"
    rename "$1.new" "$2"
    printf -- '+ %s\n' "$2"
}

# exchange TOKEN DEFINITION...: replaces the current data with the restored data, unless one of the manifests or units
# exists. If an earlier restore is unfinished, the data from before that restore remains the data for a rollback.
exchange() {
    token=$1 kept=$member$replaced$1; shift
    require_unused "$member" "$@"
    for old in "$member$replaced"*; do
        [ -d "$old" ] && [ "$old" != "$kept" ] || continue
        ! is_there "$member" || set_aside "$member" "$member$removed$stamp"
        move "$old" "$kept"
    done
    if ! is_there "$kept"; then
        if is_there "$member"; then move "$member" "$kept"; else attempt "$kept" mkdir -m 700 "$kept"; fi
    fi
    # Something may have opened the data between the check and the rename. The old data then returns, with its writes.
    (require_unused "$kept") || { is_there "$member" || move "$kept" "$member"; exit 1; }
    ! is_there "$member$restored$token" || move "$member$restored$token" "$member"
    [ -d "$member/wal" ] || fail "$member" 'has no restored data'
    with_progress flushed sync
}
# return_data DEFINITION...: brings back a member's previous data, unless one of the manifests or units exists.
return_data() {
    for old in "$member$replaced"*; do
        [ -d "$old" ] || continue
        require_unused "$member" "$@"
        ! is_there "$member" || set_aside "$member" "$member$removed$stamp"
        if [ -z "$(ls -A "$old")" ]; then attempt "$old" rmdir "$old"; else move "$old" "$member"; fi
    done
    with_progress flushed sync
    remove_unused
}
# remove_unused: removes restored data that was never put in place. No etcd has used it, and the backup has it all.
remove_unused() {
    for copy in "$member$restored"*; do
        [ -d "$copy" ] || continue
        attempt "$copy" rm -rf "$copy"
        persist "${copy%/*}"
        printf -- '- %s\n' "$copy"
    done
}
# put_back MANIFEST KEPT: brings back a member's previous manifest. If there is no data, the manifest stays outside the
# kubelet's folder, because members that start empty could form a quorum without any keys.
put_back() {
    ! is_replaced || fail "$member" 'is not the old data'
    if [ -d "$member/wal" ]; then put_in "$2" "$1"; elif is_there "$2"; then set_aside "$2" "$2-$stamp"; fi
}
# settle: gives the previous data its final name, so that no rollback returns to it.
settle() {
    for old in "$member$replaced"*; do
        [ -d "$old" ] || continue
        if [ -z "$(ls -A "$old")" ]; then attempt "$old" rmdir "$old"; else set_aside "$old" "$member$removed$stamp"; fi
    done
    # A recovery needs its recorded revision for as long as the replaced data marks it as unfinished.
    rm -f "${member%/*}"/.replay-*.revision
    persist "${member%/*}"
}
# keep KEPT [MANIFEST CLEARED]: removes the previous manifest, and settles the data. If the host has yet to join,
# another tool's manifest is kept as CLEARED, which preserves its owner or its symlink.
keep() {
    if [ -n "${2-}" ] && is_there "$1" && ! is_there "$2"; then put "$1" "$3"; fi
    remove "$1"
    remove_unused
    settle
}
