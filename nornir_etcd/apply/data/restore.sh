# shellcheck shell=sh
# Stops static Pods for a restore, and exchanges a member's data. `member` is the folder `member` of the data directory.
# Each function prints a former path after `- `, and the new path of its content after `+ `. It can be repeated after an
# interruption at any point.
: "${member?}" "${restored?}" "${replaced?}" "${removed?}" "${stamp?}"

is_there() { [ -L "$1" ] || [ -e "$1" ]; }
move() { rename "$1" "$2"; printf -- '- %s\n+ %s\n' "$1" "$2"; }
# set_aside PATH NAME: renames it to NAME, or to NAME-2 and so on if that is taken.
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
# take_out_etcd MANIFEST KEPT: the same for a member. A manifest for restored data is not the former one.
take_out_etcd() {
    if is_replaced; then rm -f "$1"; else take_out "$1" "$2"; fi
}
# put_in KEPT MANIFEST: moves a manifest back, unless somebody has written another one since.
put_in() {
    is_there "$1" || return 0
    if is_there "$2"; then set_aside "$1" "$1-$stamp"; else move "$1" "$2"; fi
}
# copy_in KEPT MANIFEST: starts a member of a cluster that others built as it was started before.
copy_in() {
    ! is_there "$2" || return 0
    duplicate "$1" "$1.new"
    rename "$1.new" "$2"
    printf -- '+ %s\n' "$2"
}

# exchange TOKEN: puts restored data in place of the present data. What an earlier restore has replaced is kept instead
# of the data that it had restored.
exchange() {
    kept=$member$replaced$1
    for old in "$member$replaced"*; do
        [ -d "$old" ] && [ "$old" != "$kept" ] || continue
        ! is_there "$member" || set_aside "$member" "$member$removed$stamp"
        move "$old" "$kept"
    done
    if ! is_there "$kept"; then
        if is_there "$member"; then move "$member" "$kept"; else attempt "$kept" mkdir -m 700 "$kept"; fi
    fi
    ! is_there "$member$restored$1" || move "$member$restored$1" "$member"
    [ -d "$member/wal" ] || fail "$member" 'has no restored data'
    sync
}
# put_back MANIFEST KEPT: puts the former data and the former manifest of a member back. Without data, the manifest stays
# outside the kubelet's folder: members that start empty could form a quorum that has forgotten everything.
put_back() {
    for old in "$member$replaced"*; do
        [ -d "$old" ] || continue
        ! is_there "$member" || set_aside "$member" "$member$removed$stamp"
        if [ -z "$(ls -A "$old")" ]; then attempt "$old" rmdir "$old"; else move "$old" "$member"; fi
    done
    sync
    if [ -d "$member/wal" ]; then put_in "$2" "$1"; elif is_there "$2"; then set_aside "$2" "$2-$stamp"; fi
}
# keep KEPT [MANIFEST CLEARED]: gives the former data its final name, and removes the former manifest. If the host is yet
# to join, another tool's manifest stays as CLEARED, for its owner or its link.
keep() {
    if [ -n "${2-}" ] && is_there "$1" && ! is_there "$2"; then attempt "$1" mv -fT "$1" "$3"; fi
    rm -f "$1"
    for old in "$member$replaced"*; do
        [ -d "$old" ] || continue
        if [ -z "$(ls -A "$old")" ]; then attempt "$old" rmdir "$old"; else set_aside "$old" "$member$removed$stamp"; fi
    done
}
