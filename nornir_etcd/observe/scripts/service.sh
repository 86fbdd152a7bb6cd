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
# named NAME: replaces the specifiers that stand for the name of a unit or of the host, or for /etc.
named() {
    while IFS= read -r line; do
        case $line in *%*) ;; *) printf '%s\n' "$line"; continue ;; esac
        host=$(uname -n)
        printf '%s\n' "$line" | sed "s/%[pN]/${1%.service}/g; s/%n/$1/g; s/%E/\/etc/g; s/%H/$host/g; s/%l/${host%%.*}/g"
    done
}
# drop_ins NAME: prints them in the order of their names. Of those with the same name, the first folder's counts. That
# of a move is left out.
drop_ins() {
    for folder in /etc /run /usr/local/lib /usr/lib /lib; do
        for file in "$folder/systemd/system/$1.d"/*.conf; do
            [ ! -f "$file" ] || [ "${file##*/}" = moving.conf ] || echo "${file##*/} $file"
        done
    done | awk '!seen[$1]++' | LC_ALL=C sort | awk '{ print $2 }'
}
# config_file NAME ENVIRONMENT FILE...: prints the path of the --config-file that units name. ENVIRONMENT has the paths
# of the files with their variables.
config_file() {
    name=$1
    files=$2
    shift 2
    # shellcheck disable=SC2086 # a list of paths
    given=$({ settings Environment "$@"; [ -z "$files" ] || awk 1 $files; settings ExecStart "$@" | tail -n 1; } |
        sed '/^[[:space:]]*[#;]/d' | tr "\\\\\"'\t\r" '     ')
    path=$(printf '%s\n' "$given" | word_after '-config-file[= ]|ETCD_CONFIG_FILE=')
    variable=$(printf '%s\n' "$path" | sed -nE 's/^[$][{]?([A-Za-z0-9_]+)[}]?$/\1/p')
    [ -z "$variable" ] || path=$(printf '%s\n' "$given" | sed 's/^/ /' | word_after " $variable=")
    case $path in /* | %E/* | '') ;; *)
        directory=$(settings WorkingDirectory "$@" | tail -n 1 | sed 's/^-//')
        path=${directory%/}/${path#./}
    esac
    printf '%s\n' "$path" | named "$name"
}
# word_after PATTERN: prints the word behind the last match.
word_after() { sed -nE "s/.*($1) *([^ ]+).*/\2/p" | tail -n 1; }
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
    config=$(config_file "$name" "$environment" "$@")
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
