# shellcheck shell=sh
# Shows whether SELinux is on, and what it has lately denied to etcd or to a container runtime.

# denials: prints the denials from the log of auditd, or else from the kernel's. Fails if SELinux is off.
denials() {
    [ -e /sys/fs/selinux/enforce ] || return
    { tail -c 1000000 /var/log/audit/audit.log; dmesg; } 2>/dev/null |
        awk '/avc: +denied/ && !/permissive=1/ && /etcd|comm="(runc|crun|containerd|dockerd)/' | tail -n 50
}
