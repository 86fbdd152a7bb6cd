# shellcheck shell=sh
# Lists Docker's containers of etcd and of an API server, including exited ones. The first line has their number, which
# shows whether the output is complete. Each further line has a JSON object. static_pods.sh provides `docker_static`.
shape='{"id":{{json .Id}},"name":{{json .Name}},"state":{{json .State.Status}},"created":{{json .Created}},'
shape=$shape'"imageId":{{json .Image}},"image":{{json .Config.Image}},'
shape=$shape'"container":{{json (index .Config.Labels "io.kubernetes.container.name")}},'
shape=$shape'"pod":{{json (index .Config.Labels "io.kubernetes.pod.name")}}}'

# If a container is removed between the two calls, it is no longer listed in the next iteration.
for _ in 1 2 3; do
    # shellcheck disable=SC2046 # IDs, one argument each
    set -- $(docker_static '(etcd|kube-apiserver)' .ID -a || echo failed)
    case " $*" in *' failed') exit 1 ;; esac
    if [ $# -eq 0 ]; then echo 0; exit 0; fi
    if found=$(docker inspect --type container --format "$shape" "$@"); then
        printf '%s\n%s\n' $# "$found"
        exit 0
    fi
done
exit 1
