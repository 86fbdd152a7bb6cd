# shellcheck shell=sh
# The functions for await.sh, for containerd. static_pods.sh provides `crictl_static`.

# ids NAME: prints the IDs of the containers with that name, including exited ones.
ids() { crictl_static "$1" id -a; }

# find_startable NAME: stores in `still` the containers with that name that run or can be started again. Exits with 2 if
# containerd does not answer.
# shellcheck disable=SC2034 # await.sh reads it
find_startable() {
    running=$(crictl_static "$1" id) && known=$(crictl_static "$1" podSandboxId -a) &&
        ready=$(crictl pods -q --state ready) || exit 2
    still=
    for id in $known; do
        case $ready in *"$id"*) still="its Pod $id is ready to start it again" ;; esac
    done
    for id in $running; do still="its container $id runs"; done
}
