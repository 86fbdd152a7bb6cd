# shellcheck shell=sh
# Lets on_host.sh use the member's binaries. It finds the member's process with the command `find`, and the first of
# `tools` that belongs to the release series `line`. `releases` is the folder with the binaries of each release. This
# script needs launch.sh.
: "${find?}" "${tools?}" "${line?}" "${releases?}"

# has_release PROGRAM ARGUMENT: checks a binary's release series. Scripts are never run, as they may start a container.
has_release() { head -c 4 "$1" | grep -q ELF && (launch "$member" "$@") | grep -q "^etcd.* [Vv]ersion: ${line}[.]"; } 2>/dev/null

# shellcheck disable=SC2034 # on_host.sh reads `owner`
find_programs() {
    member=$(eval "$find") || unfit 'its member does not run, or it is unclear which process that is'
    owner=$(ids_of "$member")
    # The member must not be slowed down. A nice value only counts within a cgroup, so the binaries also use only one
    # core.
    renice -n 10 -p $$ >/dev/null 2>&1
    GOMAXPROCS=1
    export member tool GOMAXPROCS  # for the commands `run_tool` and `run_etcd`
    has_release "/proc/$member/exe" --version || unfit "its member's program does not run as etcd $line"
    for name in $tools; do
        for tool in "$(beside_program "$member" "$name")" "$releases"/*/"$name" "/usr/local/bin/$name" "/usr/bin/$name"; do
            ! has_release "$tool" version || return 0
        done
    done
    unfit "it has no ${tools%% *} $line"
}
