# shellcheck shell=sh
# Provides `prepare` to trial.sh for a service. systemd runs the transient unit `name` twice. The first run has the
# unit's `settings` and `preconditions`, one per line, and only runs `probe` (probe.sh). The second run has the
# `settings` and the `isolation`, and runs `launcher` (launcher.sh). Both scripts are read from stdin, so that no variable
# is among the arguments. If a step will install `release`, the trial uses that release's binary. This script needs
# labels.sh and deployment/modes/systemd.sh.
: "${folder?}" "${name?}" "${settings?}" "${preconditions?}" "${isolation?}" "${probe?}" "${launcher?}" "${required?}"
: "${release?}" "${scratch?}" "${run_unit?}" "${newline?}" "${binary?}"

# run_probe SETTINGS: stores the output in `output`, and the exit status in `status`.
run_probe() {
    printf '%s\n' "$1" >"$folder/settings"
    (eval "$run_unit")
    status=$?
    output=$(cat "$folder/log")
}
# Settings that this systemd does not know are ignored in a unit's file, but refused by systemd-run.
drop_unknown_setting() {
    case $output in *'Unknown assignment'*) ;; *) return 1 ;; esac
    unknown=$(printf '%s\n' "$output" | sed -n 's/^Unknown assignment:* \([A-Za-z]*\)=.*/\1/p')
    case $newline$settings$newline$preconditions in *"$newline$unknown="*) ;; *) return 1 ;; esac
    settings=$(printf '%s\n' "$settings" | sed "/^$unknown=/d")
    preconditions=$(printf '%s\n' "$preconditions" | sed "/^$unknown=/d")
}
first_line() { printf '%s\n' "${1%%"$newline"*}"; }
# blame_settings: reports a failed probe. The unit is only at fault if the same probe starts without its settings.
blame_settings() {
    reason=$(first_line "$output")
    case $status:$reason in *:'Failed to parse'* | *:'Unknown assignment'* | *:*'unrecognized option'*) impossible "$reason" ;; esac
    with_settings=$status:$reason
    run_probe ''
    case $output in probed*) ;; *) broken "systemd-run: $(first_line "${output:-exit status $status}")" ;; esac
    # The unit's settings keep it from running a shell, or are not those of a transient unit.
    case $with_settings in 126:* | 127:* | 203:* | *:'Failed to start transient'*) impossible "${reason:-the unit cannot run /bin/sh}" ;; esac
    journalctl --sync 2>/dev/null
    logged=$(journalctl --quiet --output=cat --unit="$name" 2>/dev/null | grep -m 1 -iE 'failed|condition')
    would_fail "systemd does not start it: ${logged:-${reason:-no reason was logged}}"
}

# try_program: SELinux may forbid systemd to run the unit's `binary`, although the trial's shell may run it.
try_program() {
    has_selinux && head -c 4 "$binary" 2>/dev/null | grep -q ELF || return 0
    timeout 60 systemd-run --quiet --wait --collect --unit="$name" "$binary" --version </dev/null >/dev/null 2>&1
    [ $? != 203 ] || would_fail "systemd may not run $binary"  # EXIT_EXEC in systemd.exec(5)
}

# shellcheck disable=SC2030,SC2031,SC2086 # `find_release` has a `folder` of its own; a list of units
prepare() {
    lacking=$(lacking_units $required | sed -n '1s/^lacks //p')
    [ -z "$lacking" ] || would_fail "it requires $lacking, which is missing or masked"
    printf '%s\n' "$probe" >"$folder/script" || broken "$folder is not writable"
    while run_probe "$settings$newline$preconditions"; drop_unknown_setting; do :; done
    case $output in *'probed: '*) would_fail "${output#*probed: }" ;; *probed*) ;; *) blame_settings ;; esac
    try_program

    installed=$([ -z "$release" ] || { find_release "$release"; echo "$folder"; })
    if [ -n "$installed" ]; then # etcd's user may not be able to enter that folder
        program=$scratch/etcd
        isolation="$isolation${newline}BindReadOnlyPaths=$installed/etcd:$program"
    fi
    printf '%s\n' "$settings" "$isolation" >"$folder/settings"
    { printf "host_network='%s'\n" "$(readlink /proc/self/ns/net)"; printf 'installed=%s\n%s\n' "${installed:+$program}" "$launcher"; } >"$folder/script"
}
