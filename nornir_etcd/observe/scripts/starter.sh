# shellcheck shell=sh
# Shows which services start at boot. It needs identity.sh.

# starts UNIT STATE DEPTH: whether a unit is enabled, or is wanted by a unit that starts at boot. Being wanted by a boot
# target only counts for units that cannot be enabled, because systemd also lists links that were removed, or that only
# last until the next boot.
starts() (
    case $2 in enabled) exit 0 ;; masked*) exit 1 ;; esac
    for wanting in $(systemctl show --property=WantedBy,RequiredBy,TriggeredBy --value "$1"); do
        case $wanting in
            basic.target | multi-user.target | graphical.target | default.target)
                case $2 in static | generated | indirect) exit 0 ;; esac ;;
            *) [ "$3" -ge 3 ] || ! starts "$wanting" "$(systemctl is-enabled "$wanting" 2>/dev/null)" $(($3 + 1)) || exit 0 ;;
        esac
    done
    exit 1
)

# starter UNIT: prints the unit's state, and whether it starts at boot.
starter() {
    enabled=$(systemctl is-enabled "$1" 2>/dev/null)
    if starts "$1" "$enabled" 0; then at_boot=yes; else at_boot=no; fi
    printf 'starter %s|%s|%s\n' "$1" "$enabled" "$at_boot"
}
