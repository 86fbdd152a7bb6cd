"""The scripts that decide which process of a host is ours, and that limit the rights of what runs for a process."""

STATIC_PODS = "deployment/runtimes/static_pods.sh"
IDENTITY = (STATIC_PODS, "deployment/runtimes/identity.sh", "deployment/runtimes/rights.sh")
"""The files for `load_scripts`. `Layout.find_member` is the command that prints a member's process with them."""
LAUNCH = (*IDENTITY, "deployment/runtimes/launch.sh")
"""The same files, and the function that starts a program of such a process."""
LAUNCHED_ROOT = "/proc/self/fd/8"
"""Where a program that was started in this way finds the files of that process."""
FIND_APISERVER = "apiserver_pids | only"
"""The command that prints the ID of the API server's process, or fails."""
