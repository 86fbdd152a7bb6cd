# shellcheck shell=sh
# Starts a second copy of an identified process's binary, outside its container. rights.sh provides `exec_as`.

# launch PID PROGRAM ARGUMENT...: replaces the shell with a program that runs as the user of a process, and finds that
# process's files below /proc/self/fd/8. If memory runs out, the kernel ends it first.
launch() {
    original=$1
    exec 7<"$2" 8<"/proc/$1/root"
    shift 2
    program=/proc/self/fd/7
    root=/proc/self/fd/8
    echo 1000 >/proc/self/oom_score_adj
    ! can_run "$program" || exec_as "$original" "$program" "$@"
    # A program that is not linked statically needs the C library of its image.
    libraries=$(printf %s: "$root"/usr/lib/*-linux-* "$root"/lib/*-linux-* "$root/lib64")$root/lib
    for loader in "$root"/lib*/ld-linux*.so.* "$root"/usr/lib*/*/ld-linux*.so.*; do
        ! can_run "$loader" --library-path "$libraries" "$program" ||
            exec_as "$original" "$loader" --library-path "$libraries" "$program" "$@"
    done
    exec_as "$original" "$program" --help # its error shows why it does not run
}
can_run() { (exec_as "$original" "$@" --help) >/dev/null 2>&1; }
