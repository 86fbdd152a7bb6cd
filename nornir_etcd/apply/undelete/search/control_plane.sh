# shellcheck shell=sh
# Prints the flags of the API server on this host, then a line `=`, and the administrator's kubeconfig. Prints nothing
# if no API server runs. It needs identity.sh.
: "${kubeconfig?}"

# flags_of PID: prints the flags of an API server that decide how it reads objects, each as --name=value.
flags_of() {
    tr '\0' '\n' <"/proc/$1/cmdline" | awk '
        name { print name "=" $0; name = ""; next }
        /^--(etcd-prefix|encryption-provider-config|feature-gates|runtime-config|emulated-version)(=|$)/ ||
        /^--service-cluster-ip-range(=|$)/ { if (index($0, "=")) print; else name = $0 }'
}

# shellcheck disable=SC2046 # IDs, one argument each
set -- $(apiserver_pids)
[ $# -gt 0 ] || exit 0
[ $# -eq 1 ] || { echo "it is unclear which of the processes $* it is; use another host" >&2; exit 1; }
flags_of "$1"
echo '='
[ -n "$kubeconfig" ] || exit 0
[ -r "$kubeconfig" ] || kubeconfig=~root/.kube/config
[ -r "$kubeconfig" ] || exit 0
kubectl --kubeconfig="$kubeconfig" config view --raw --flatten --minify --output=json
