# shellcheck shell=sh
# Separates the containers of static Pods from those of other Pods, which can have the same name and namespace: Cilium
# has a container `etcd` in kube-system. CLIENT is `crictl` or `docker`.

# is_static CLIENT UID: whether the kubelet has read a Pod from a file. Returns 2 if the runtime does not answer.
# The API server gives every Pod a UUID. The kubelet gives a static Pod a hash, without dashes, unless its manifest has a
# UID (applyDefaults in pkg/kubelet/config/common.go). Only then is the runtime asked for the source, an annotation that
# the kubelet overwrites in every Pod.
is_static() {
    case $2 in *-*) ;; *) return 0 ;; esac
    if [ "$1" = docker ]; then
        pod_sources=$(docker ps -a --filter "label=io.kubernetes.pod.uid=$2" \
            --format '{{.Label "annotation.kubernetes.io/config.source"}}' </dev/null) || return 2
    else
        pod_sources=$(crictl pods -o json --label "io.kubernetes.pod.uid=$2" </dev/null) || return 2
        pod_sources=$(printf '%s\n' "$pod_sources" | grep '^ *"kubernetes.io/config.source":')
    fi
    # In crictl's output, a label of that name looks like the annotation.
    case $pod_sources in *api*) return 1 ;; *file*) return 0 ;; *) return 1 ;; esac
}

# of_static_pods CLIENT: reads lines with a value and the UID of a Pod, and prints the values of static Pods.
of_static_pods() {
    while read -r pod_value pod_uid; do
        [ -n "$pod_value" ] || continue
        is_static "$1" "$pod_uid"
        case $? in 0) echo "$pod_value" ;; 2) return 2 ;; esac
    done
}

# with_pod_uid FIELD: reads crictl's containers as JSON, and prints a field of each and the UID of its Pod.
with_pod_uid() {
    field_value='' pod_uid=''
    while IFS='"' read -r _ key _ text _; do
        [ "$key" != "$1" ] || field_value=$text
        [ "$key" != io.kubernetes.pod.uid ] || pod_uid=$text
        [ -n "$field_value" ] && [ -n "$pod_uid" ] || continue
        echo "$field_value $pod_uid"
        field_value='' pod_uid=''
    done
}

# crictl_static NAME FIELD OPTION...: prints a field of the static Pods' containers with that name.
crictl_static() (
    name=$1
    field=$2
    shift 2
    listed=$(crictl ps "$@" -o json --name "^$name\$" --label io.kubernetes.pod.namespace=kube-system \
        --label "io.kubernetes.container.name=$name") || exit 2
    rows=$(printf '%s\n' "$listed" | with_pod_uid "$field")
    # Output in an unknown layout must not look like an empty list.
    case $rows:$listed in :*'"id"'*) echo 'crictl ps: expected one field in each line' >&2; exit 2 ;; esac
    echo "$rows" | of_static_pods crictl
)

# docker_static NAME FIELD OPTION...: is `crictl_static` for Docker. NAME is a pattern, and FIELD part of a Go template.
docker_static() (
    name=$1
    format="{{$2}} {{.Label \"io.kubernetes.pod.uid\"}}"
    shift 2
    listed=$(docker ps "$@" --no-trunc --filter "name=^/?k8s_${name}_" \
        --filter label=io.kubernetes.pod.namespace=kube-system --format "$format") || exit 2
    printf '%s\n' "$listed" | of_static_pods docker
)

# container_pids NAME: prints the first process of each running container with that name in a static Pod.
container_pids() {
    for container in $(crictl_static "$1" id); do
        crictl inspect "$container" | sed -n 's/^    "pid": *\([0-9]*\),*$/\1/p'
    done
    for container in $(docker_static "$1" .ID); do docker inspect --format '{{.State.Pid}}' "$container"; done
} 2>/dev/null
