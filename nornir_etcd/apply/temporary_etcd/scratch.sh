# shellcheck shell=sh
# Waits until stdin is closed: by the program at its end, or by the kernel if the program is killed. Then kills the
# process whose ID was the last line, if there is one, and removes the folder.
: "${folder?}"

running=
while read -r pid; do running=$pid; done
[ -z "$running" ] || kill -KILL "$running" 2>/dev/null
for _ in 1 2 3 4 5; do
    rm -rf "$folder" && exit
    sleep 1  # the killed process was still writing
done
