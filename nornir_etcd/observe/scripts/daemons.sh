# shellcheck shell=sh
# Shows what the kubelet and the container runtime would start with. It needs identity.sh and starter.sh.
: "${members=}" "${newline=}"

# daemon PROGRAM UNIT: prints whether the daemon's service starts at boot. It sets `pid`, `serving` (the service),
# `words` (the relevant arguments of the next start) and `config`. If a wrapper script hides the flags, those of the
# running process are used.
daemon() {
    pid=$(daemon_pids "$1"); pid=${pid%%[!0-9]*}
    serving=$(unit_of "$pid"); text=
    if [ -d /run/systemd/system ]; then
        starter "${serving:=$2}"
        text=$(systemctl cat "$serving")
        # shellcheck disable=SC2046 # a list of paths
        text=$(printf '%s\n' "$text" | grep -hv '^ *[#;]' - $(printf '%s\n' "$text" | sed -n 's/^EnvironmentFile=-*//p'))
    fi
    case $text in *--config[=\ ]/*) ;; *) text="$text $(tr '\000' ' ' <"/proc/${pid:-0}/cmdline")" ;; esac
    words=$(printf '%s\n' "$text" | grep -oE "swapoff|--fail-swap-on[^ ]*|(^ExecStart| -c|--config(-dir)?)[= ]/[^ \"']*")
    config='' drop='' program=''
    while IFS='= ' read -r key value; do
        case $value in *[\$%]*) continue ;; esac
        case $key:$value in --config:* | -c:*.toml) config=$value ;; *-dir:*) drop=$value ;; ExecStart:*) program=$value ;; esac
    done <<END
$words
END
    root=${pid:+/proc/$pid/root}
    [ -e "${program:-/}" ] || echo "missing $1 $program"
    [ -z "$config" ] || [ -e "$root$config" ] || echo "missing $1 $config"
    printf '%s\nconfig %s\n' "$words" "$config"
    echo "${pid:+running}"
}

# next_kubelet UNIT: calls `daemon` for the kubelet. It also prints whether swap is switched off at boot, the kubelet's
# configuration, its last error if etcd is down, and the state of its service if it does not run.
next_kubelet() {
    daemon kubelet "$1"
    [ -n "$pid" ] || echo "state $(systemctl is-active "$serving")"
    ! grep -rqs '^[^#]*swapoff' /etc/rc.local /etc/crontab /etc/cron.d /var/spool/cron /etc/systemd/system/*.wants/* || echo swapoff
    [ -n "$members" ] || journalctl -b -u "$serving" -S -10min -n 500 -o cat |
        grep -E '^[EF].*(pod="kube-system/etcd-|"command failed"|ailed to (run|load) .ubelet)' | sed -n '$s/^/error /p'
    [ -z "$config" ] || for path in "$root$config" "$root${drop:-/nowhere}"/*.conf; do
        [ ! -f "$path" ] || { echo "file ${path#"$root"}"; awk '{ print "|" $0 }' "$path"; }
    done
}

# plain_settings FILE: prints containerd's settings from its file. It fails if only containerd can tell the sandbox image.
plain_settings() {
    [ ! -d "${1%/*}/conf.d" ] && awk '/^[ \t]*\[/ { table = $1 } /^version/ { version = $3 } /^(root|disabled_plugins) =/
        /^[ \t]*imports/ && !/\[\]/ { exit }
        version table $1 $2 ~ /^(2.*v1.cri..sandbox_image|3.*v1.images..pinned_images.sandbox)=$/ { print $1, $2, $3; found = 1 }
        END { exit !found }' "$1"
}

# next_runtime PROGRAM UNIT: calls `daemon` for the runtime, and also prints containerd's settings. containerd creates
# its socket when it starts. If its binary or configuration is newer than that, only the sandboxes show the image in
# use. Asking containerd takes a tenth of a second, so a simple, unchanged file is read directly. Early releases of 2.0
# convert an older file only in `config migrate` (containerd#11600).
next_runtime() {
    daemon "$@"
    program=$(readlink "/proc/$pid/exe" || command -v "${program:-$1}"); program=${program% (deleted)}
    [ "${program##*/}" = containerd ] && [ -x "$program" ] || return 0
    : "${config:=/etc/containerd/config.toml}"
    if newer=$(find -L "$program" "$config" "${config%/*}" -cnewer /run/containerd/containerd.sock) && [ -z "$newer" ]; then
        ! plain_settings "$config" || return 0
    elif [ -n "$pid" ]; then
        echo changed
        timeout 3 ctr -n k8s.io c ls 'labels."io.cri-containerd.kind"==sandbox'
    fi
    for verb in dump migrate; do
        text=$(timeout 9 "$program" -c "$config" config $verb 2>&1)
        [ $? != 1 ] || printf 'error %s\n' "${text##*"$newline"}"
        case $text in *key=sandbox_image*) ;; *) break ;; esac
    done
    printf '%s\n' "$text" | grep -E '^(root|disabled_plugins| *sandbox(_image)?) ='
}
