# shellcheck shell=sh
# Prints the flags of the API server on this host, then a line `=`, and the access of its administrator. Prints nothing
# if no API server runs.
: "${kubeconfig?}"

server=$(pid_of kube-apiserver)
[ -n "$server" ] || exit 0
flags_of "$server"
echo '='
[ -n "$kubeconfig" ] || exit 0
[ -r "$kubeconfig" ] || kubeconfig=~root/.kube/config
[ -r "$kubeconfig" ] || exit 0
kubectl --kubeconfig="$kubeconfig" config view --raw --flatten --minify --output=json
