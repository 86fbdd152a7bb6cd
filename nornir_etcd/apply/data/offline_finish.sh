# shellcheck shell=sh
# Kills the defragmentation tool, and removes its files in the folder `staging`. database.sh provides `holders`.
: "${database?}" "${staging?}"

# The tool holds the lock of the database, for which etcd would wait.
for pid in $(holders "$database"); do
    ! tr '\000' '\n' <"/proc/$pid/cmdline" | grep -qxF -e "--data-dir=$staging" || kill -KILL "$pid"
done 2>/dev/null
rm -rf "${staging:?}/member" "$staging/old"
