# shellcheck shell=sh
# Moves a manifest back from `out`. If somebody has written a new manifest since, the old manifest goes to `next`.
: "${manifest?}" "${next?}" "${out?}"

[ -e "$out" ] || exit 0
[ ! -e "$manifest" ] || manifest=$next
mv -fT "$out" "$manifest" || [ ! -e "$out" ] || exit
# A power cut must not take the manifest out again.
sync "${manifest%/*}/" 2>/dev/null || sync
