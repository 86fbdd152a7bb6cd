# shellcheck shell=sh
# lacking_units UNIT...: prints the units that are missing, masked or invalid. It skips those that systemd provides by
# itself, such as slices and devices.
lacking_units() {
    for required; do
        case $required in *.slice | *.device | sysinit.target | -.mount | *\\*) continue ;; esac
        case $(systemctl show --property=LoadState -- "$required") in *=loaded | '') ;; *) echo "lacks $required" ;; esac
    done
}
