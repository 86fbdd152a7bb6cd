# shellcheck shell=sh
# Prints "MACHINE_ID|BOOT_ID|ADDRESSES" if this host is a Kubernetes node, and otherwise nothing. It needs identity.sh.
: "${kube_base_dir?}"

# A kubelet without a kubeconfig only runs static Pods, as on the hosts of an external etcd. The files reveal a node
# whose kubelet is stopped or is part of another program: only Pods from an API server have dashes in their UID.
is_node() {
    for pid in $(daemon_pids kubelet); do
        if tr '\0' '\n' <"/proc/$pid/cmdline" | grep -qE '^--kubeconfig(=.|$)'; then return 0; fi
    done
    for path in "$kube_base_dir/kubelet.conf" /var/lib/kubelet/pods/*-*; do
        if [ -e "$path" ]; then return 0; fi
    done
    return 1
}

is_node || exit 0
read -r boot_id </proc/sys/kernel/random/boot_id || exit
addresses=$(ip -o address show scope global | awk '{ sub(/\/.*/, "", $4); printf "%s ", $4 }')
echo "$(cat /etc/machine-id)|$boot_id|$addresses"
