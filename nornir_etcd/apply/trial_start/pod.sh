# shellcheck shell=sh
# Provides `prepare` to trial.sh for a static Pod. The command `sweep` removes what earlier trials have left behind
# after a power loss.
: "${folder?}" "${environment?}" "${config?}" "${sweep?}"

prepare() {
    eval "$sweep" >/dev/null 2>&1
    # The file can be world-readable, because only root can enter the folder. The container mounts the file itself, and
    # may run as another user.
    { printf %s "$environment" >"$folder/environment" && printf %s "$config" >"$folder/config" &&
        chmod 644 "$folder/config"; } || no_result "$folder is not writable"
}
