# shellcheck shell=sh
# Prints the text of a service: see texts/unit.py. `limit` is the most bytes of a file, and `wrappers` has the names of the
# programs that only pass a command on.
: "${limit?}" "${wrappers?}"

# heading PATH COMMAND...: prints a part of the service's text: its path, then the command's output as whole lines.
heading() { printf '### %s\n' "$1"; shift; "$@" | head -c "$limit" | awk 1; }
release() { "$1" --version | head -n 1; }
# settings NAME FILE...: prints the values of a setting in units, each on one line.
settings() {
    setting=$1
    shift
    awk '{ sub(/\r$/, "") } /^[ \t]*[#;]/ { next } sub(/\\$/, " ") { printf "%s", $0; next } 1' "$@" |
        sed -n "s/^[[:space:]]*${setting}[[:space:]]*=[[:space:]]*//p"
}
# program FILE...: prints the path of the program that units start; that of etcd, if the first one only passes it on.
program() {
    line=$(settings ExecStart "$@" | tail -n 1)
    started=$(printf '%s\n' "$line" | sed 's/^"\{0,1\}[-@:+!|]*\([^ "]*\).*/\1/')
    case " $wrappers " in *" ${started##*/} "*)
        case $line in *docker\ run* | *podman\ run* | *ctr\ run* | *ctl\ run*) line= ;; esac
        started=$(printf '%s\n' "$line" | tr -s " \t\"'" '\n' | sed -nE '/^(\/.*\/)?etcd$/p' | while read -r word; do
            case $word in /*) [ -f "$word" ] || continue ;; esac
            echo "$word"
        done | { read -r word && echo "$word" || echo "$started"; })
    esac
    case $started in
        /* | '') echo "$started" ;;
        *) (PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin && command -v "$started") ;;
    esac
}
# specifiers FILE...: prints what systemd puts in place of %H and similar words, if units have them.
specifiers() {
    cat "$@" | grep -q '%[Hlm]' || return 0
    host=$(uname -n)
    echo "# specifiers H=$host l=${host%%.*} m=$(cat /etc/machine-id)"
}
# named NAME: replaces the specifiers that stand for the name of a unit, or for /etc.
named() { sed "s/%[pN]/${1%.service}/g; s/%n/$1/g; s/%E/\/etc/g"; }
# drop_ins NAME: prints them in the order of their names. Of those with the same name, the first folder's counts. That
# of a move is left out.
drop_ins() {
    for folder in /etc /run /usr/local/lib /usr/lib /lib; do
        for file in "$folder/systemd/system/$1.d"/*.conf; do
            [ ! -f "$file" ] || [ "${file##*/}" = moving.conf ] || echo "${file##*/} $file"
        done
    done | awk '!seen[$1]++' | LC_ALL=C sort | awk '{ print $2 }'
}
# service UNIT: prints the unit with its drop-ins, the files with its environment, etcd's configuration file, and the
# release of its program. A script is shown, and never run. Neither is a program that is not etcd.
service() {
    name=${1##*/}
    # shellcheck disable=SC2046 # a list of paths
    set -- "$1" $(drop_ins "$name")
    for file; do heading "$file" cat "$file"; done
    # An empty setting drops the files before it.
    environment=$(settings EnvironmentFile "$@" | sed 's/^-//' | named "$name" |
        awk '!$0 { split("", files); last = 0; next } { files[++last] = $0 }
            END { for (at = 1; at <= last; at++) if (!seen[files[at]]++) print files[at] }')
    # shellcheck disable=SC2086 # a list of paths and patterns
    environment=$(for file in $environment; do [ ! -f "$file" ] || echo "$file"; done)
    for file in $environment; do heading "$file" cat "$file"; done
    # shellcheck disable=SC2086 # a list of paths
    config=$({ settings Environment "$@"; [ -z "$environment" ] || cat $environment; settings ExecStart "$@" | tail -n 1; } |
        sed -nE "/^[[:space:]]*[#;]/d; s/.*(-config-file[= ]|ETCD_CONFIG_FILE=)[ \\\"']*(\/[^[:space:]\\\"']*).*/\2/p" |
        tail -n 1 | named "$name")
    [ ! -f "$config" ] || heading "$config" cat "$config"
    program=$(program "$@")
    [ -n "$program" ] || return
    case $(head -c 4 "$program" | od -An -c):${program##*/} in
        *E*L*F*:etcd*) heading "$program" release "$program" ;;
        *E*L*F*:*) heading "$program" : ;;
        *) heading "$program" cat "$program" ;;
    esac
    specifiers "$@"
}
