# shellcheck shell=sh
# Finds the programs that run on this host, in a container or not.

# pid_of NAME: prints the ID of a process of this program; nothing if none runs.
pid_of() {
    for file in /proc/[0-9]*/comm; do
        { read -r name <"$file"; } 2>/dev/null && [ "$name" = "$1" ] && [ -e "${file%/comm}/exe" ] || continue
        pid=${file#/proc/}
        echo "${pid%/comm}"
        return
    done
}

# flags_of PID: prints the flags of an API server that decide how it reads objects, each as --name=value.
flags_of() {
    tr '\0' '\n' <"/proc/$1/cmdline" | awk '
        name { print name "=" $0; name = ""; next }
        /^--(etcd-prefix|encryption-provider-config|feature-gates|runtime-config|emulated-version)(=|$)/ ||
        /^--service-cluster-ip-range(=|$)/ { if (index($0, "=")) print; else name = $0 }'
}
