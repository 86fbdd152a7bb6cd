# shellcheck shell=sh
# lacking_units UNIT...: prints those that are missing, masked or invalid. systemd provides the others by itself.
lacking_units() {
    for required; do
        case $required in *.slice | *.device | sysinit.target | -.mount | *\\*) continue ;; esac
        case $(systemctl show --property=LoadState -- "$required") in *=loaded | '') ;; *) echo "lacks $required" ;; esac
    done
}
