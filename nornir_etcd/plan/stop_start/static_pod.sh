# shellcheck shell=sh
# The function of read.sh for a static Pod. The command `ask` runs the command `version` of the program PROGRAM in the
# `image` of its container.
: "${ask?}" "${image?}"

in_image() { eval "$(printf %s "$ask" | sed "s/PROGRAM/$1/g")"; }
find_tool() { [ -z "$image" ] || tool_in "$image" in_image; }
