# shellcheck shell=sh
# Puts a manifest that was taken out back in its place, unless somebody has written another one since.
: "${manifest?}" "${next?}" "${out?}"

[ -e "$out" ] || exit 0
[ ! -e "$manifest" ] || manifest=$next
mv -fT "$out" "$manifest" || [ ! -e "$out" ]
