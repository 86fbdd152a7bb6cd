# shellcheck shell=sh
: "${kubeconfig?}"

# admin_kubectl ARGUMENT...: runs kubectl as the cluster's administrator, and exits with 127 if this host cannot.
# It keeps no cache, which sudo could otherwise leave in the home of the user who logs in, owned by root.
admin_kubectl() {
    [ -r "$kubeconfig" ] || kubeconfig=~root/.kube/config
    [ -r "$kubeconfig" ] || exit 127
    kubectl --kubeconfig="$kubeconfig" --cache-dir=/dev/null --request-timeout=15s "$@"
}
