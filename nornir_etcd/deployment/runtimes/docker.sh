# shellcheck shell=sh
# The functions for await.sh, for Docker. static_pods.sh provides `docker_static`.

# ids NAME: prints the IDs of the containers with that name, including exited ones.
ids() { docker_static "$1" .ID -a; }

# find_startable NAME: stores in `still` the containers with that name that run or can be started again, which requires a
# running sandbox. In Docker, a sandbox is a separate container. Exits with 2 if Docker does not answer.
# shellcheck disable=SC2034 # await.sh reads it
find_startable() {
    running=$(docker_static "$1" .ID) &&
        known=$(docker_static "$1" '.Label "io.kubernetes.sandbox.id"' -a) &&
        ready=$(docker ps -q --no-trunc --filter label=io.kubernetes.docker.type=podsandbox \
            --filter label=io.kubernetes.pod.namespace=kube-system) || exit 2
    still=
    for id in $known; do
        case $ready in *"$id"*) still="its Pod $id is ready to start it again" ;; esac
    done
    for id in $running; do still="its container $id runs"; done
}
