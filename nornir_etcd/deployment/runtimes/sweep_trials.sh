# shellcheck shell=sh
# Removes the trial containers that a power failure has left behind. A container in use still has its folder in /run.
: "${prefix?}"

for left in $(ctr --namespace=k8s.io containers list --quiet "id~=^$prefix"); do
    case $left in "$prefix"*) [ -d "/run/$left" ] || ctr --namespace=k8s.io containers delete "$left" ;; esac
done
