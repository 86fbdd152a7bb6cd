# shellcheck shell=sh
# The functions that await.sh needs for a systemd service, and the functions that print the service's state.
: "${unit?}"

property() { systemctl show --property="$1" --value "$unit"; }

# ids: prints the ID of the service's current invocation.
ids() { property InvocationID; }

# find_startable: stores in `still` why the service runs or can start again. Exits with 2 if systemd does not answer.
# shellcheck disable=SC2034 # await.sh reads it
find_startable() {
    state=$(property ActiveState) && enabled=$(property UnitFileState) || exit 2
    still=
    case $enabled in enabled*) still="$unit is enabled" ;; esac
    case $state in inactive | failed) ;; *) still="$unit is $state" ;; esac
}

# digest_of BINARY: prints the SHA-256 of a binary. That takes ten times as long as a comparison, so a copy of
# `hashed_binary` gets `hashed_digest`, if the caller has set both.
digest_of() {
    sum=${hashed_digest-}
    { [ -n "$sum" ] && cmp -s "$1" "${hashed_binary-}" 2>/dev/null; } || sum=$(sha256sum "$1") || return
    echo "${sum%% *}"
}

# show_run: prints the properties of the service's current invocation, and the SHA-256 of its binary if the images were
# asked for. If the binary was replaced on disk, it also prints the release that still runs. It needs identity.sh,
# rights.sh and survey.sh.
show_run() {
    shown=InvocationID,ActiveState,SubState,NRestarts,ExecMainStartTimestamp,MainPID
    run=$(TZ=UTC systemctl show --property="$shown" "$unit") || return
    pid=${run##*MainPID=}
    pid=${pid%%[!0-9]*}
    # The main process may be a shell that has started etcd and waits for it.
    case $(readlink "/proc/$pid/exe") in */etcd* | '') ;; *) pid=$(unit_etcd "$unit" || echo "$pid") ;; esac
    exe=/proc/$pid/exe
    program=$(! needs images || digest_of "$exe" 2>/dev/null)
    release=
    case $(readlink "$exe") in */etcd' (deleted)') release=$(release_of "$pid" | sed -n 's/^etcd Version: //p') ;; esac
    printf '%s\nProgram=%s\nRelease=%s\n' "$run" "$program" "$release"
}

# show_releases FOLDER: prints the image's name and the SHA-256 of etcd for each release in it.
show_releases() {
    for folder in "$1"/*/; do
        [ -f "$folder/image" ] || continue
        digest=$(digest_of "$folder/etcd") || return
        printf '%s %s\n' "$(cat "$folder/image")" "$digest"
    done
}
