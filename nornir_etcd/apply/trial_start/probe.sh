# shellcheck shell=sh disable=SC3067 # dash and busybox have -O
# Asks the kernel, as the service, for the files that a trial replaces. It opens none of them.

refuse() { printf 'probed: %s\n' "$1"; exit; }
readable() { [ -r "$1" ] || refuse "the service cannot read $1"; }
writable() { [ -w "$1" ] || refuse "the service cannot write to $1"; }
# A step that restarts the service first gives the data to its user.
writable_if_owned() { [ ! -O "$1" ] || writable "$1"; }
creatable() { if [ -e "$1" ]; then writable "$1"; else writable "${1%/*}/"; fi; }
