# shellcheck shell=sh
# Defragments the `database` of a member while it is stopped. The script `finish` is offline_finish.sh, followed by the
# start of the member. database.sh provides `holders`.
#
# The tool works on a hard link to the database in the folder `staging`, and replaces that link with its new file. So
# the database itself is replaced in one rename, by a complete file that already has its owner and mode. The folder also
# shows that a run has stopped the member, and stays until a run has waited for its answer.
: "${database?}" "${staging?}" "${finish?}" "${seconds?}"

# lock SECONDS: waits at most SECONDS for a lock, which lasts until this script and its guard process have exited.
lock() {
    exec 9<"${staging%/*}"
    left=$1
    until flock -n 9; do
        [ "$left" -gt 0 ] || fail "$staging" 'the script of an earlier run still works there'
        left=$((left - 1))
        sleep 1
    done
}
# reason OUTPUT: prints the error of etcd's tool. The tool logs lines of JSON, and a panic begins with its reason.
reason() { printf '%s\n' "$1" | grep -m 1 -E '^(Error|panic|Failed)|"fatal"' || printf '%s\n' "$1" | tail -n 1; }

# defragment STOP TOOL: runs the script that stops the member, and then the command of the tool.
defragment() {
    lock 0
    new=$staging/member/snap/db old=$staging/old
    owner=$(stat -c %u:%g "$database") && mode=$(stat -c %a "$database") || exit
    attempt "$staging" mkdir -p "${new%/*}"
    finally "$finish"
    attempt "$staging" chown -h "$owner" "$staging" "$staging/member" "${new%/*}"
    # Try the link while the member still runs, because not every file system has hard links.
    attempt "$new" ln -f "$database" "$new"
    persist "${staging%/*}"
    (eval "$1") </dev/null || exit
    left=30
    while users=$(holders "$database") && [ -n "$users" ]; do
        [ "$left" -gt 0 ] || fail "$database" "is still open in process ${users%%"$newline"*} after the stop"
        left=$((left - 1))
        sleep 1
    done
    # The member may have replaced its file meanwhile, by a snapshot of the leader.
    rm -f "$new" "$old"
    attempt "$new" ln "$database" "$new"
    attempt "$old" ln "$database" "$old"
    output=$(eval "timeout -s KILL $seconds $2" 2>&1 </dev/null 9<&-) || case $? in
        137) fail "$database" "is unchanged: the tool was killed, or took over $seconds s (etcd_maintenance_timeout)" ;;
        *) fail "$database" "is unchanged: $(reason "$output" | cut -c 1-400)" ;;
    esac
    replace
}
# replace: renames the new file to the database, unless an etcd that was started meanwhile has the old file open.
# shellcheck disable=SC3013 # dash and busybox have -ef
replace() {
    started='is unchanged: something else has started etcd meanwhile'
    [ -s "$new" ] && [ ! "$new" -ef "$old" ] || fail "$database" 'is unchanged: the tool has written no new file'
    attempt "$new" chown -h "$owner" "$new"
    attempt "$new" chmod "$mode" "$new"
    keep_label "$database" "$new"
    persist "$new"
    [ "$database" -ef "$old" ] && [ -z "$(holders "$old")" ] || fail "$database" "$started"
    attempt "$database" mv -fT "$new" "$database"
    [ -z "$(holders "$old")" ] || { mv -fT "$old" "$database"; fail "$database" "$started"; }
    persist "${database%/*}"
}

# resume: waits for the script of an earlier run, then cleans up and starts the member, in case that script did not.
resume() {
    lock "$seconds"
    attempt "$staging" sh -c "$finish"
}
