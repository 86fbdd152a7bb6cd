# shellcheck shell=sh
# These functions receive a large file. `part` is its path in `folder`, `size` its size and `sha256` its SHA-256 when it
# is complete. They need failing.sh and progress.sh.
: "${folder?}" "${part?}" "${size?}" "${sha256?}"

# prepare DAYS: creates the folder, and removes uploads that have not grown for this many days. It prints the size of
# `part` in bytes, the free KiB in the folder, and the SHA-256 of `part` if that file exists.
prepare() {
    [ ! -L "$folder" ] || fail "$folder" 'is a link, but must be a directory that root owns'
    [ -d "$folder" ] || attempt "$folder" mkdir "$folder"
    [ "$(stat -c %u "$folder")" = 0 ] || fail "$folder" 'is not owned by root'
    attempt "$folder" chmod 700 "$folder"
    find "$folder" -name '*.part' -mtime +"$1" -exec rm -f {} +
    have=0
    sum=
    if [ -f "$part" ]; then
        have=$(stat -c %s "$part") || exit
        sum=$(sha256_of "$part" "$have") || exit
    fi
    # shellcheck disable=SC2046 # its columns
    set -- $(df -Pk "$folder" | tail -n 1)
    echo "$have $4 $sum"
}

# receive OFFSET COMMAND: writes the output of COMMAND, which decompresses stdin, to `part` from OFFSET on.
receive() {
    [ "$1" -ne 0 ] || rm -f "$part"
    why=$(write_at "$@" 2>&1) || fail "$part" "cannot be written: ${why##*"$newline"}"
    has_size || fail "$part" 'arrived incomplete: run again'
}
# After a link has broken, the old receiver may live on, and write its last bytes much later. If it appended them, it
# would damage the file. At their offset, they only replace the same bytes.
write_at() { { dd bs=1 seek="$1" count=0 conv=notrunc </dev/null 2>/dev/null && eval "$2"; } 1<>"$part"; }
has_size() { [ "$(stat -c %s "$part")" = "$size" ]; }

# use SCRIPT: checks the SHA-256 of the complete file, runs SCRIPT, and removes the file if SCRIPT succeeds.
use() {
    check_sha256
    (eval "$1") || exit
    remove
}

# use_snapshot SCRIPT SHA256: like `use`, for a file that ends with the SHA-256 of its data, which SCRIPT checks. So
# it is enough to compare these last 32 bytes, by their own SHA256. Only after a failure is the file read again, to find
# out whether the upload is to blame.
use_snapshot() {
    [ "$(tail -c 32 "$part" | sha256sum)" = "$2  -" ] || check_sha256
    (eval "$1") || { status=$?; check_sha256; exit "$status"; }
    remove
}

check_sha256() {
    sum=$(sha256_of "$part" "$size") || exit
    has_size && [ "$sum" = "$sha256" ] && return
    rm -f "$part"
    fail "$part" 'had the wrong SHA-256 and was removed: run again'
}

remove() {
    rm -f "$part"
    # A power cut must not bring back a snapshot.
    sync "$folder" 2>/dev/null
    rmdir "$folder" 2>/dev/null || :
}
