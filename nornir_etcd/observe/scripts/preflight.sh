# shellcheck shell=sh
# The functions with which `survey` reads the details of a host. The runtime's script provides `ask_name`, and
# identity.sh provides `daemon_pids`.
: "${tools?}" "${sockets?}" "${folders?}" "${ancestors?}" "${manifests?}" "${manifest?}" "${runs_etcd?}" "${peers?}"
: "${peer_port?}" "${probe_seconds?}" "${leftovers?}" "${members=}" "${guard?}" "${user?}" "${entered?}"
: "${newline?}"

tools() {
    for tool in $tools; do command -v "$tool" >/dev/null || printf '%s\n' "$tool"; done
    case $(mv --help 2>&1) in *-T*) ;; *) echo 'mv -T' ;; esac
}
sockets() { for path in $sockets; do [ ! -S "$path" ] || printf '%s\n' "$path"; done; }
volumes() {
    set --
    for path in $folders; do
        at=$path
        while [ -n "$at" ] && [ ! -e "$at" ]; do at=${at%/*}; done
        set -- "$@" "${at:=/}"
        if [ -w "$at" ]; then may=yes; else may=no; fi
        printf '%s|%s|%s\n' "$path" "$may" "$at"
    done
    df -Pk "$@"
    df -Pi "$@" 2>/dev/null || : # not every df knows inodes
}
# closed: prints each folder above those in `entered` that etcd's user cannot enter. A folder with an
# ACL may allow it. A user who does not exist yet gets only the rights of others.
closed() {
    uid=$(id -u "$user" 2>/dev/null)
    [ "$uid" != 0 ] || return 0
    groups=" $(id -G "$user" 2>/dev/null) "
    for at in $entered; do
        while at=${at%/*}; [ -n "$at" ]; do [ ! -d "$at" ] || set -- "$@" "$at/"; done
    done
    # shellcheck disable=SC2012 # only `ls` shows that there is an ACL
    [ $# -eq 0 ] || ls -ldn "$@" | while read -r rights _ owner group rest; do
        case $rights in *+ | d????????[xt]*) continue ;; d?????[xs]*) case $groups in *" $group "*) continue ;; esac ;; esac
        [ "$owner" = "$uid" ] || printf '%s\n' "/${rest#* /}"
    done
}
mounts() { grep -E "^[^ ]+ ($ancestors) " /proc/self/mounts; }
manifests() {
    for path in "$manifests"/*; do
        [ -f "$path" ] && [ "$path" != "$manifest" ] || continue
        printf 'file %s\n' "${path##*/}"
        set -- "$@" "$path"
    done
    named="^([^#]*[{,[:space:]-])?[\"']?name[\"']?:[[:space:]]*[\"']?etcd([\"',}[:space:]]|\$)"
    [ $# -eq 0 ] || grep -lE "$named" "$@" || :
}
kubelets() {
    [ -r /proc/self/comm ] || return 2
    for pid in $(daemon_pids kubelet); do kubelet "/proc/$pid"; done
}
kubelet() {
    arguments "$(tr '\000' '\n' <"$1/cmdline")"
    source=--pod-manifest-path verdict=other
    if [ -z "$pods" ] && [ -n "$config" ]; then
        case $config in /*) ;; *) config=$(readlink "$1/cwd")/$config ;; esac
        source=$config
        if [ -r "$1/root$config" ]; then configured "$1/root$config" "$1/root${drop:-/nowhere}"
        else verdict=unreadable; fi
        case $pods in ''|/*) ;; *) pods=${config%/*}/$pods ;; esac
    fi
    if [ "${pods%/}" = "$manifests" ] || { [ -n "$pods" ] && [ "$1/root$pods" -ef "$manifests" ]; }; then verdict=same
    elif [ -z "$pods" ] && [ "$verdict" = other ]; then verdict='unset'; fi
    printf '%s|%s|%s|%s|%s\n' "${1#/proc/}" "$verdict" "$source" "$endpoint" "$pods"
}
arguments() {
    pods='' config='' drop='' endpoint='' after=''
    IFS=$newline
    set -f
    for word in $1; do
        word=$after$word after=
        case $word in
            --pod-manifest-path=*) pods=${word#*=} ;;
            --container-runtime-endpoint=*) endpoint=${word#*=} ;;
            --config=*) config=${word#*=} ;;
            --config-dir=*) drop=${word#*=} ;;
            --pod-manifest-path|--container-runtime-endpoint|--config|--config-dir) after=$word= ;;
        esac
    done
    set +f
    unset IFS
}
configured() {
    folder=$2
    set -- "$1"
    for more in "$folder"/*.conf; do [ ! -f "$more" ] || set -- "$@" "$more"; done
    setting staticPodPath "$@"
    pods=$value
    [ -n "$endpoint" ] || { setting containerRuntimeEndpoint "$@"; endpoint=$value; }
}
setting() {
    key=$1
    shift
    before="^\(.*[{,]\)\{0,1\}[[:space:]]*[\"']\{0,1\}"
    after="[\"']\{0,1\}[[:space:]]*:[[:space:]]*[\"']\{0,1\}"
    value=$(sed -n "s/$before$key$after\([^\"',}#]*\).*/\2/p" "$@")
    value=${value##*"$newline"}
    value=${value%"${value##*[![:space:]]}"}
}
runtime() {
    # Asking for the runtime's name takes half of the total time, so skip it if the member ran before the containers
    # were listed and still runs: the list then shows whether this runtime runs it. A member that has exited since may
    # have been between two containers.
    for pid in $members; do [ ! -e "/proc/$pid" ] || return "$runs_etcd"; done
    ask_name
}
told() { while IFS= read -r line; do printf '%s\n' "$line"; done; }
peers() {
    command -v timeout >/dev/null || { echo 'no timeout'; return; }
    if command -v bash >/dev/null; then tool=bash
    elif command -v nc >/dev/null; then tool=nc
    else echo 'no bash and no nc'; return; fi
    for peer in $peers; do probe "$peer" & done
    wait
}
probe() {
    # shellcheck disable=SC2016 # bash expands it
    if [ "$tool" = bash ]; then
        said=$(timeout "$probe_seconds" bash -c ': <"/dev/tcp/$1/$2"' bash "$1" "$peer_port" 2>&1)
    else said=$(connect "$1" 2>&1); fi
    printf '%s|%s|%s\n' "$1" "$?" "$said"
}
connect() {
    said=$(timeout "$probe_seconds" nc -z -v -w "$probe_seconds" "$1" "$peer_port" 2>&1)
    code=$?
    case $said in *'invalid option'*)  # busybox: its nc stays open once connected, and prints an error otherwise
        said=$(timeout 3 nc -w "$probe_seconds" "$1" "$peer_port" 2>&1 >/dev/null)
        code=$?
        [ -n "$said" ] || code=0 ;;
    esac
    printf '%s' "$said"
    return "$code"
}

# leftovers: prints the size in KiB and the path of each folder from a kubeadm upgrade that is over a day old.
leftovers() {
    [ ! -d "$leftovers" ] || find "$leftovers" -maxdepth 1 -name 'kubeadm-*' -mmin +1440 -exec du -sk {} +
}

# spare_files: prints the files in snap/ and wal/ that any process has open, and then etcd's temporary files. The
# temporary files are listed before and after the open ones: a file that exists both times and is not open was left
# behind.
spare_files() {
    for path in "$guard"/snap/db.tmp* "$guard"/snap/tmp* "$guard"/snap/*.snap.db "$guard"/wal/*.wal.broken; do
        case ${path##*/} in *[!A-Za-z0-9._-]*) continue ;; esac
        [ ! -f "$path" ] || [ -L "$path" ] || set -- "$@" "$path"
    done
    [ $# -gt 0 ] || return 0
    # A container may have the folder under another path, so only the names are compared.
    list_links /proc/[0-9]*/fd 2>/dev/null | sed -nE 's/.* -> .*\/(snap|wal)\/([^\/]+)$/open|\2/p'
    stat -c 'file|%b|%B|%Y|%n' "$@" 2>/dev/null || :
}
