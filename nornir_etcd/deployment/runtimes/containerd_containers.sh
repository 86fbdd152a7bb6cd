# shellcheck shell=sh
# Lists the containers named etcd or kube-apiserver as JSON, including exited ones. Then it prints the UIDs of those Pods
# that are static, each after the word `static`. static_pods.sh provides the functions.
listed=$(crictl ps -a -o json --name '^(etcd|kube-apiserver)$' --label io.kubernetes.pod.namespace=kube-system) || exit
static=$(printf '%s\n' "$listed" | with_pod_uid io.kubernetes.pod.uid | of_static_pods crictl) || exit
printf '%s\n' "$listed"
for uid in $static; do echo "static $uid"; done
