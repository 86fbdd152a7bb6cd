# shellcheck shell=sh disable=SC2012 # only ls sorts by time
# Sends logs to lines.awk, the newest part first. When awk has read enough, the next `mark` ends the sender.
# `tac` is of no use here: that of busybox holds a whole file in memory, and GNU's copies a pipe to a temporary file.
: "${since?}" "${part_seconds?}" "${limit_seconds?}" "${block_bytes?}" "${docker_lines?}" "${program?}"
: "${large_bytes?}" "${large_keys?}"

# digest COMMAND...: sums up the log that a command sends. With the lowest priorities, a busy host would never finish.
digest() {
    renice -n 10 -p $$ >/dev/null 2>&1
    ionice -c 2 -n 7 -p $$ >/dev/null 2>&1
    read -r uptime _ </proc/uptime
    deadline=$((${uptime%.*} + limit_seconds + 1))
    inodes=
    { "$@"; mark end; } 2>/dev/null </dev/null |
        awk -v since="$since" -v part_seconds="$part_seconds" -v deadline="$deadline" \
            -v latest="$(($(date +%s) + limit_seconds + 2))" -v large_bytes="$large_bytes" -v large_keys="$large_keys" \
            -v hurry_at="$((deadline - limit_seconds / 2))" "$program"
}

# in_time COMMAND...: runs a command until the deadline at most.
in_time() {
    read -r uptime _ </proc/uptime
    [ "${uptime%.*}" -lt "$deadline" ] && timeout "$((deadline - ${uptime%.*}))" "$@"
}

# mark WORD...: sends an instruction to awk. No log can imitate it, because `as_data` removes its first character.
mark() { printf '\n\036 %s\n' "$*" || exit; }
as_data() { tr -d '\000-\003\036'; }

# send_file FORMAT FILE: sends a file in blocks, the last one first. It stays open, because it may be rotated meanwhile.
send_file() {
    if [ -f "$2" ] && [ -r "$2" ]; then send_open_file "$1" "${2##*.}" 5<"$2"; else mark note file; fi
}

send_open_file() {
    opened=/proc/self/fd/5
    inode=$(stat -L -c %d:%i $opened)
    case "$inodes " in *" $inode "*) return ;; esac
    inodes="$inodes $inode"
    size=$(stat -L -c %s $opened)
    [ "$size" -gt 0 ] || return
    [ "$(stat -L -c %Y $opened)" -ge "${since%.*}" ] || { mark older; exit; }
    step=$block_bytes
    case $2 in
    xz | zst | bz2 | lz4) mark note file; return ;;
    gz)
        in_time gzip -t <$opened || { mark note file; return; }
        size=$(in_time gzip -dc <$opened | wc -c)
        # Each block is unpacked from the start of the file. With larger blocks, a file of the kubelet needs only one.
        step=$((block_bytes * 16))
        ;;
    esac
    mark file "$1"
    block=$(((size + step - 1) / step))
    while [ $((block -= 1)) -ge 0 ]; do
        if [ "$2" = gz ]; then
            in_time gzip -dc <$opened | tail -c "+$((block * step + 1))" | head -c "$step"
        else
            dd if=$opened bs="$step" skip="$block" count=1
        fi | as_data
        mark block "$block"
    done
}

# send_rotated FORMAT PATH [OPEN_FILE]: sends a file, and those that logrotate, Docker or etcd itself have made of it.
send_rotated() {
    send_file "$1" "${3:-$2}"
    [ -n "$2" ] || return
    ls -dt -- "$2".[0-9]* "$2"-[0-9][0-9][0-9][0-9]* "${2%.*}"-[0-9][0-9][0-9][0-9]-??-??T* | send_files "$1"
}

# send_files FORMAT: sends the files whose paths it reads. While a file is compressed, it exists twice.
send_files() {
    while IFS= read -r file; do
        case $file in *.tmp) continue ;; *.gz) [ ! -f "${file%.gz}" ] || continue ;; esac
        send_file "$1" "$file"
    done
}

# send_pod PATH: sends the logs of all containers of a Pod, given one as .../NAMESPACE_POD_UID/CONTAINER/ATTEMPT.log.
# A static Pod gets a new UID when its manifest changes. The kubelet compresses files late, so names show the order.
send_pod() {
    [ -n "$1" ] || { mark note runtime; return; }
    folder=${1%/*}
    pod=${folder%/*}
    ls -dt -- "${pod%_*}"_*/"${folder##*/}"/*.log | while IFS= read -r current; do
        send_file cri "$current"
        rotated=$(ls -dr -- "$current".[0-9]*) && printf '%s\n' "$rotated" | send_files cri
        mark container "${rotated:+rotated}"
    done
}

# send_docker ID: sends the log of a container. `docker logs --since` would make the daemon read all of it.
send_docker() {
    path=$(in_time docker inspect --format '{{.LogPath}}' "$1")
    rotated=
    case $path in
    *-json.log)
        send_rotated docker "$path"
        rotated=$(ls -d -- "$path".1*)
        ;;
    *)
        mark file stamped
        in_time docker logs --timestamps --tail "$docker_lines" "$1" 2>&1 | as_data | tail -c "$((block_bytes * 32))"
        mark tail "$docker_lines" "$((block_bytes * 32))"
        ;;
    esac
    mark container "${rotated:+rotated}"
}

# send_journal MATCH: sends entries of the journal, and then the time at which the whole journal begins.
send_journal() {
    format=short-iso-precise
    in_time journalctl --output=$format --version >/dev/null || format=short-iso # before systemd 234
    mark file journal
    { { in_time journalctl --quiet --utc --all --reverse --output=$format "$1" || has_failed; } | as_data; } 6>&1
    mark begins "$(in_time journalctl --quiet --utc --system --output=$format | head -n 1 | cut -d ' ' -f 1)"
}
has_failed() { mark note journal >&6; }
