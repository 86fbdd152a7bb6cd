# shellcheck shell=sh
# Starts and stops etcd as the service `unit`. `releases` is the folder with the binaries of each release. The
# functions that change something need labels.sh and rename.sh.
: "${unit?}" "${releases?}"

# find_release TAG: sets `folder` to the folder with the binaries of an image tag or of its release; empty if none.
find_release() {
    release=${1#v}
    release=${release%%-*}
    for folder in "$releases/$1" "$releases/$release" "$releases/$release"-* "$releases/v$release" "$releases/v$release"-*; do
        [ ! -f "$folder/etcd" ] || return 0
    done
    folder=
}
# copy BINARY COPY: copies a binary and flushes the copy, so that it is complete after a power failure. If the disk is
# full, the partial copy is removed.
copy() {
    why=$(dd if="$1" of="$2" bs=1M conv=fsync 2>&1 && chmod 755 "$2" 2>&1) && return
    rm -f "$2"
    fail "$2" "${why%%"$newline"*}"
}
# keep_release FOLDER: saves the binaries in FOLDER under `releases` for a rollback, unless their release is already
# there. If `etcd` is a script, it is never run, because it may start a container.
keep_release() {
    head -c 4 "$1/etcd" 2>/dev/null | grep -q ELF && present=$("$1/etcd" --version 2>/dev/null) || return 0
    present=${present%%"$newline"*}
    present=${present#etcd Version: }
    find_release "$present"
    [ -z "$folder" ] || return 0
    kept=$releases/$present
    attempt "$kept" mkdir -p "$kept.new"
    for name in etcd etcdctl etcdutl; do [ ! -f "$1/$name" ] || copy "$1/$name" "$kept.new/$name"; done
    echo "etcd:$present" >"$kept.new/image"
    label "$kept" "$kept.new"
    persist "$kept.new/image" "$kept.new"
    put "$kept.new" "$kept"
}
# stays TAG FOLDER: whether FOLDER already has the release and is not writable, like a package's in a read-only /usr.
stays() {
    release=${1#v}
    ! { [ -w "$2" ] && [ -w "$2/etcd" ]; } && head -c 4 "$2/etcd" 2>/dev/null | grep -q ELF &&
        [ "$("$2/etcd" --version 2>/dev/null | head -n 1)" = "etcd Version: ${release%%-*}" ]
}
# is_installed BINARY PATH: whether PATH has the content of BINARY. cmp is much faster, but minimal systems lack it.
is_installed() {
    [ -f "$2" ] || return
    if command -v cmp >/dev/null; then
        cmp -s "$1" "$2"
    else
        [ "$(sha256sum <"$1")" = "$(sha256sum 2>/dev/null <"$2")" ]
    fi
}
# can_install TAG FOLDER: prints why `install_release` would fail. File sizes are only known if the host already has the
# release.
can_install() {
    ! stays "$1" "$2" || return 0
    find_release "$1"
    [ -n "$folder" ] || { can_write "$2/etcd" 1; return; }
    for path in "$folder"/etcd*; do
        name=${path##*/}
        is_installed "$path" "$2/$name" || can_write "$2/$name" "$(wc -c <"$path")"
    done
}
# install_release TAG FOLDER: installs the binaries of a release in FOLDER. Each binary is replaced by a rename.
install_release() {
    ! stays "$1" "$2" || return 0
    keep_release "$2"
    find_release "$1"
    [ -n "$folder" ] || fail "$releases" "has no programs of $1"
    [ -d "$2" ] || attempt "$2" mkdir -p "$2"
    for path in "$folder"/etcd*; do
        name=${path##*/}
        ! is_installed "$path" "$2/$name" || continue
        copy "$path" "$2/.$name.new"
        label "$2/$name" "$2/.$name.new"
        put "$2/.$name.new" "$2/$name"
    done
}

# persist_links: flushes what starts the service at boot, which systemctl leaves in the page cache.
persist_links() { persist /etc/systemd/system /etc/systemd/system/*.wants; }
# start DATA: starts or restarts the service with its current files. First it makes the service's user the owner of
# everything in DATA, because root may have written there.
start() {
    # `enable` reads the files itself, so one reload serves both it and the start.
    attempt "$unit" systemctl --quiet enable --no-reload "$unit"
    attempt "$unit" systemctl daemon-reload
    user=$(systemctl show --property=User --value "$unit")
    if [ -n "$user" ] && [ -n "$(find "$1" ! -user "$user" 2>/dev/null | head -n 1)" ]; then
        attempt "$unit" systemctl stop "$unit"
        attempt "$1" chown -hR "$user:" "$1"
        persist "$1"
    fi
    persist_links
    systemctl reset-failed "$unit" 2>/dev/null
    attempt "$unit" systemctl --no-block restart "$unit"
}
# stop: stops and disables the service, if it exists.
stop() {
    [ "$(systemctl show --property=LoadState --value "$unit")" = loaded ] || return 0
    # If the unit is a link to a file elsewhere, `disable` removes that link too.
    linked=$(readlink "/etc/systemd/system/$unit")
    attempt "$unit" systemctl --quiet disable "$unit"
    if [ -n "$linked" ] && [ ! -L "/etc/systemd/system/$unit" ]; then
        attempt "$unit" ln -s "$linked" "/etc/systemd/system/$unit"
        attempt "$unit" systemctl daemon-reload
    fi
    persist_links
    attempt "$unit" systemctl --no-block stop "$unit"
}
