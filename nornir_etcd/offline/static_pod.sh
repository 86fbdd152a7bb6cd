# shellcheck shell=sh
# The functions of read.sh for a static Pod. The command `ask` runs the command `version` of the program PROGRAM in the
# `image` of its container. One more kind of line:
#   word WORD: of the command line of the process
: "${ask?}" "${image?}"

read_start() { words | sed 's/^/word /'; }
in_image() { eval "$(printf %s "$ask" | sed "s/PROGRAM/$1/g")"; }
find_tool() { [ -z "$image" ] || tool_in "$image" in_image; }
