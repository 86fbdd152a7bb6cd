# shellcheck shell=sh
# Prints one line about a host that is to get a snapshot: see restore_target.py. `part` is the path of the upload, `data`
# the data directory, and `restored` the beginning of the paths of restored folders.
: "${part?}" "${data?}" "${restored?}"

# existing PATH: prints the path if it is a folder, or else its nearest parent that exists.
existing() {
    folder=$1
    while [ -n "$folder" ] && [ ! -d "$folder" ]; do folder=${folder%/*}; done
    echo "$folder/"
}

uploads=$(existing "$part")
free=$(df -Pk "$uploads" | awk 'END { print $4 }')
uploaded=$(stat -c %s "$part" 2>/dev/null)
abandoned=$(du -ck "$data"/.restoring-* "$restored"* 2>/dev/null | awk 'END { print $1 }')
echo "$(uname -m) $free ${uploaded:-0} ${abandoned:-0} $(stat -c %d "$uploads") $(stat -c %d "$(existing "$data")")"
