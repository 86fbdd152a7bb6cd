# shellcheck shell=sh
# Defines `find_tool` of read.sh for a static Pod. `ask` is a command that runs `PROGRAM version` in `image`, with
# PROGRAM as a placeholder for the name of the tool.
: "${ask?}" "${image?}"

in_image() { eval "$(printf %s "$ask" | sed "s/PROGRAM/$1/g")"; }
find_tool() { [ -z "$image" ] || tool_in "$image" in_image; }
