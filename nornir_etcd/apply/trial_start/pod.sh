# shellcheck shell=sh
# The function of trial.sh for a static Pod. `sweep` removes what a host that lost its power has left of other trials.
: "${folder?}" "${environment?}" "${config?}" "${sweep?}"

prepare() {
    eval "$sweep" >/dev/null 2>&1
    # Only root can enter the folder. The container gets the file itself, and may have another user.
    { printf %s "$environment" >"$folder/environment" && printf %s "$config" >"$folder/config" &&
        chmod 644 "$folder/config"; } || no_result "$folder is not writable"
}
