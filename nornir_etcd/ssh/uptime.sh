# shellcheck shell=sh
# uptime_seconds: prints the whole seconds since the boot. Time limits use this, because the time of day can jump.
uptime_seconds() { read -r uptime _ </proc/uptime && echo "${uptime%.*}"; }
