# shellcheck shell=sh
# packages FILE...: prints each file that belongs to a Debian or RPM package, with the package. Files in /etc are
# skipped, because upgrades keep changes there. Debian records some files in /lib that are in /usr/lib now.
packages() {
    for path in "$@"; do
        case $path in /usr/* | /lib/* | /bin/* | /opt/*) ;; *) continue ;; esac
        package=$(
            if command -v dpkg >/dev/null; then dpkg -S "$path" "/usr$path" "${path#/usr}" | grep -v '^diversion'
            else rpm -qf --qf '%{NAME}:\n' "$path"; fi 2>/dev/null | sed -n 's/^\([^:, ]*\)[:,].*/\1/p' | head -n 1
        )
        [ -z "$package" ] || printf '%s|%s\n' "$path" "$package"
    done
}
