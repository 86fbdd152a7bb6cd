# shellcheck shell=sh
# Unpacks etcd's binaries from the uploaded archive `part` into the folder `target`, which appears complete or not at
# all. If etcd is not of the expected `release`, the script installs nothing and prints the version that etcd reports.
: "${part?}" "${target?}" "${image?}" "${release?}"

umask 022
new=$target.new
rm -rf "$new"
attempt "$target" mkdir -p "$new"
trap 'rm -rf "$new"' EXIT
attempt "$target" tar -xzf "$part" --no-same-owner -C "$new"
found=$("$new/etcd" --version 2>&1 | head -n 1)
if [ "$found" = "etcd Version: $release" ]; then
    echo "$image" >"$new/image"
    label "$target" "$new"
    persist "$new"/* "$new"
    rm -rf "$target"
    put "$new" "$target"
else
    printf '%s\n' "${found#etcd Version: }"
fi
