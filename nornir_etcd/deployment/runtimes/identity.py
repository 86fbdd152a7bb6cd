"""The scripts that identify the processes of etcd and Kubernetes on a host, and run commands with their rights."""

STATIC_PODS = "deployment/runtimes/static_pods.sh"
IDENTITY = (STATIC_PODS, "deployment/runtimes/identity.sh", "deployment/runtimes/rights.sh")
"""The scripts that identify processes, for `load_scripts`. The command `Layout.find_member` needs them."""
LAUNCH = (*IDENTITY, "deployment/runtimes/launch.sh")
"""The scripts of `IDENTITY`, plus `launch`, which starts a second copy of an identified process's binary."""
LAUNCHED_ROOT = "/proc/self/fd/8"
"""The path at which a program started by `launch` finds the root directory of the original process."""
FIND_APISERVER = "apiserver_pids | only"
"""The command that prints the ID of the API server's process, or fails."""
