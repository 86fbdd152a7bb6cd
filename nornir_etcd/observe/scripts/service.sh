# shellcheck shell=sh
# Prints the text of a service: see deployment/files/unit.py. `limit` is the most bytes of a file, and `wrappers` has the names of the
# programs that only pass a command on.
: "${limit?}" "${wrappers?}"

# heading PATH COMMAND...: prints a part of the service's text: its path, then the command's output as whole lines.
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
# specifiers FILE...: prints what systemd puts in place of %H and similar words, if units have them. Its release decides
# whether a backslash continues a comment, so that is printed if a file has such a comment.
specifiers() {
    cat "$@" | tr '\r' '\n' | grep -qE '%[Hlm]|^[[:blank:]]*[#;].*[\]$' || return 0
    host=$(uname -n)
    echo "# specifiers H=$host l=${host%%.*} m=$(cat /etc/machine-id) systemd=$(systemctl --version | awk 'NR == 1 { print $2 }')"
}
# named NAME: replaces the specifiers that stand for the name of a unit or of the host, or for a folder.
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
# drop_ins NAME: prints them in the order of their names, one on each line. Of those with the same name, the first
# folder's counts, even if it is a link to /dev/null. That of a move is left out. Those of the unit's template, of a
# prefix of its name and of all services (systemd.unit(5)) are only printed if they change how etcd is started.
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
# each_file PATTERNS COMMAND...: runs a command on each file that one of the lines matches. They may have spaces.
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
# service UNIT: prints the unit with its drop-ins, the files with its environment, etcd's configuration file, and the
# release of its program. A script is shown, and never run. Neither is a program that is not etcd.
service() {
    name=${1##*/}
    spaces=$IFS
    IFS='
'
    # shellcheck disable=SC2046 # one path on each line
    set -- "$1" $(drop_ins "$name")
    IFS=$spaces
    for file; do show_file "$file"; done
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
