# shellcheck shell=sh
# Removes the containers of trial starts that a power failure has ended. One that is still in use has a folder in /run.
: "${prefix?}"

for left in $(ctr --namespace=k8s.io containers list --quiet "id~=^$prefix"); do
    case $left in "$prefix"*) [ -d "/run/$left" ] || ctr --namespace=k8s.io containers delete "$left" ;; esac
done
