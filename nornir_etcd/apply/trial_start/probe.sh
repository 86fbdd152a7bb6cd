# shellcheck shell=sh disable=SC3067 # dash and busybox have -O
# Checks, as the service's user, the access to the real files for which a trial uses substitutes. No file is opened.

refuse() { printf 'probed: %s\n' "$1"; exit; }
readable() { [ -r "$1" ] || refuse "the service cannot read $1"; }
writable() { [ -w "$1" ] || refuse "the service cannot write to $1"; }
# Files of other owners are skipped, because a step that restarts the service first makes its user the data's owner.
writable_if_owned() { [ ! -O "$1" ] || writable "$1"; }
creatable() { if [ -e "$1" ]; then writable "$1"; else writable "${1%/*}/"; fi; }
