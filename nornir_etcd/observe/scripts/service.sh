# shellcheck shell=sh
# Prints the definition of a service: see deployment/files/unit.py. `limit` is the maximum number of bytes per file, and
# `wrappers` has the names of the programs that only run another command.
: "${limit?}" "${wrappers?}"

# heading PATH COMMAND...: prints one section of the definition: the path, then the command's output as whole lines.
heading() {
    case $1 in
        *[[:blank:]]*) printf '%s\n' "$1" | sed 's/ /\\040/g; s/[[:blank:]]/\\011/g; s/^/### /' ;;
        *) printf '### %s\n' "$1" ;;
    esac
    shift
    "$@" | head -c "$limit" | awk 1
}
release() { "$1" --version | head -n 1; }
# settings NAME FILE...: prints the values of a setting in the section [Service] of units, each on one line. A file may
# begin with a byte order mark, CR also ends a line, and systemd reads nothing after an invalid header.
settings() {
    setting=$1
    shift
    LC_ALL=C awk -v name="$setting" 'function take() {
            gsub(/^[ \t]+|[ \t]+$/, "", line)
            if (line ~ /^\[/ && header ~ /]$/) header = line
            if (header == "[Service]" && sub("^" name "[ \t]*=[ \t]*", "", line)) print line
            line = ""
        }
        FNR == 1 { take(); header = "[]"; sub("^\357\273\277", "") }
        {
            sub(/\r$/, "")
            count = split($0 "\r", rows, "\r")
            for (at = 1; at < count; at++) if (rows[at] !~ /^[ \t]*[#;]/) {
                line = line rows[at]
                if (match(line, /\\+$/) && RLENGTH % 2) sub(/.$/, " ", line); else take()
            }
        }
        END { take() }' "$@"
}
# program FILE...: prints the path of the program in ExecStart, or that of etcd if the program is only a wrapper.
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
# specifiers FILE...: prints the values of %H and similar specifiers, if the files use them. It also prints systemd's
# version, which decides whether a backslash continues a comment, if a file has such a comment.
specifiers() {
    cat "$@" | tr '\r' '\n' | grep -qE '%[Hlm]|^[[:blank:]]*[#;].*[\]$' || return 0
    host=$(uname -n)
    echo "# specifiers H=$host l=${host%%.*} m=$(cat /etc/machine-id) systemd=$(systemctl --version | awk 'NR == 1 { print $2 }')"
}
# named NAME: copies stdin, and expands the specifiers for the name of the unit, the host, or a folder.
named() {
    while IFS= read -r line; do
        case $line in *%*) ;; *) printf '%s\n' "$line"; continue ;; esac
        host=$(uname -n)
        stem=${1%.service}
        prefix=${stem%@*}
        instance=${stem#"$prefix"}
        printf '%s\n' "$line" | sed "s,%%,%-,g; s,%N,$stem,g; s,%p,$prefix,g; s,%i,${instance#@},g; s,%j,${prefix##*-},g
            s,%n,$1,g; s,%H,$host,g; s,%l,${host%%.*},g; s,%m,$(cat /etc/machine-id),g; s,%E,/etc,g; s,%t,/run,g
            s,%S,/var/lib,g; s,%C,/var/cache,g; s,%L,/var/log,g; s,%h,/root,g; s,%[ug],root,g; s,%[UG],0,g; s,%-,%,g"
    done
}
# drop_ins NAME: prints the paths of a unit's drop-ins, one on each line, sorted by name. If several have the same name,
# the one in the first folder counts, even if it is a link to /dev/null. moving.conf, which belongs to a change of
# deploy mode, is skipped. Drop-ins for the unit's template, for a prefix of its name and for all services
# (systemd.unit(5)) are only printed if they change how etcd is started.
drop_ins() {
    for kind in '*.service' service; do
        for folder in /etc /run /usr/local/lib /usr/lib /lib; do
            # shellcheck disable=SC2231 # a pattern
            for file in "$folder/systemd/system/$1.d"/*.conf "$folder"/systemd/system/$kind.d/*.conf; do
                stem=${file%service.d/*}
                stem=${stem##*/}
                case $stem in '' | *[-@]. | "${1%service}")
                    case $1 in "${stem%.}"*) [ ! -e "$file" ] || printf '%s\t%s\n' "${file##*/}" "$file" ;; esac
                esac
            done
        done
    done | awk -F '\t' '!seen[$1]++' | LC_ALL=C sort | while read -r file; do
        file=/${file#*/}
        [ -f "$file" ] || continue
        case $file in
            */moving.conf) false ;;
            */"$1".d/*) ;;
            *) settings '((Unset)?Environment(File)?|ExecStart|(Working|Root)Directory|User|Group)' "$file" | grep -q ^ ;;
        esac || continue
        printf '%s\n' "$file"
    done
}
# config_file NAME ENVIRONMENT FILE...: prints the path of the --config-file that units name. ENVIRONMENT has the paths
# of the files with their variables, one on each line.
config_file() {
    name=$1
    files=$2
    shift 2
    { cat "$@"; each_file "$files" cat; } | grep -q -e -config-file -e ETCD_CONFIG_FILE || return 0
    given=$({ settings Environment "$@"; each_file "$files" awk 1; settings ExecStart "$@" | tail -n 1; } |
        tr '\r' '\n' | sed '/^[[:space:]]*[#;]/d' | tr "\\\\\"'\t" '    ')
    path=$(printf '%s\n' "$given" | word_after '-config-file[= ]|ETCD_CONFIG_FILE=')
    variable=$(printf '%s\n' "$path" | sed -nE 's/^[$][{]?([A-Za-z0-9_]+)[}]?$/\1/p')
    [ -z "$variable" ] || path=$(printf '%s\n' "$given" | sed 's/^/ /' | word_after " $variable=")
    case $path in /* | %E/* | '') ;; *)
        directory=$(settings WorkingDirectory "$@" | tail -n 1 | sed 's/^-//')
        path=${directory%/}/${path#./}
    esac
    printf '%s\n' "$path" | named "$name"
}
# each_file PATTERNS COMMAND...: runs a command on each matching file. Each line is a pattern, which may have spaces.
each_file() (
    patterns=$1
    shift
    IFS='
'
    for file in $patterns; do [ ! -f "$file" ] || "$@" "$file"; done
)
show_file() { heading "$1" cat "$1"; }
# word_after PATTERN: prints the word behind the last match.
word_after() { sed -nE "s/.*($1) *([^ ]+).*/\2/p" | tail -n 1; }
# service UNIT [FILE]: prints the unit with its drop-ins, its environment files, etcd's configuration file, and the
# release of its binary. FILE is where the unit is, if it was moved aside. Only an etcd binary is run to get the
# release. A script is printed instead.
service() {
    name=${1##*/}
    heading "$1" cat "${2:-$1}"
    set -- "${2:-$1}"
    spaces=$IFS
    IFS='
'
    # shellcheck disable=SC2046 # one path on each line
    set -- "$1" $(drop_ins "$name")
    IFS=$spaces
    for file; do [ "$file" = "$1" ] || show_file "$file"; done
    # An empty setting drops the files before it. systemd ignores a path that is not absolute, or is in quotes.
    environment=$(settings EnvironmentFile "$@" | named "$name" |
        awk '$0 == "" { files = "" } { gsub(/^-|\\/, "") } /^\// { files = files "\n" $0 } END { print files }')
    environment=$(each_file "$environment" printf '%s\n' | awk '!seen[$0]++')
    each_file "$environment" show_file
    config=$(config_file "$name" "$environment" "$@")
    [ ! -f "$config" ] || show_file "$config"
    program=$(program "$@")
    [ -n "$program" ] || return
    case $(head -c 4 "$program" | od -An -c):${program##*/} in
        *E*L*F*:etcd*) heading "$program" release "$program" ;;
        *E*L*F*:*) heading "$program" : ;;
        *) show_file "$program" ;;
    esac
    each_file "$environment" awk 1 | specifiers "$@" -
}
