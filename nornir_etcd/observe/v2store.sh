# shellcheck shell=sh
# Runs `etcdutl check v2store` on the folder `data`. It requires an etcdutl of the release series `line`, with the patch
# number `least` or higher. It needs identity.sh.
#
# The tool must not get the directory of a running member: it deletes db.tmp*, which a defragmentation may be writing,
# and renames incomplete snapshots (server/etcdserver/api/snap/snapshotter.go). So it gets a folder of links, in memory.
# Then it only deletes or renames links.
: "${data?}" "${line?}" "${least?}"

set -- "$data"/wal/*.wal
[ -e "$1" ] || { echo "no WAL in $data/wal" >&2; exit 2; }
links=/run/nornir-etcd-v2store.$$
trap 'rm -rf "$links"' EXIT
trap 'exit 2' HUP INT TERM
mkdir -p "$links/member/snap" && ln -s "$data/wal" "$links/member/wal" || exit 2
for snap in "$data"/snap/*.snap; do [ ! -e "$snap" ] || ln -s "$snap" "$links/member/snap/" || exit 2; done

# Run the container's own tool from the host: an etcd image has no shell, and cannot see that folder.
set --
if pid=$(database_holder "$data/snap/db") && tool=$(beside_program "$pid" etcdutl); then set -- "$tool"; fi
for tool in "$@" etcdutl; do
    patch=$("$tool" version 2>/dev/null </dev/null) || continue
    patch=${patch#"etcdutl version: $line."}
    patch=${patch%%[!0-9]*}
    [ "${patch:-0}" -ge "$least" ] || continue
    "$tool" check v2store --data-dir "$links" </dev/null
    exit
done
echo "no etcdutl $line.$least (or later, of $line) in the container or in PATH" >&2
exit 2
