#!/bin/bash
# Runs a guest, and starts it again after each reboot. It is PID 1 of a namespace, so the guest ends with it.
# Arguments: uml or qemu, the guest's folder, its memory, its tap and hardware address, and the kernel's command line.
kernel=$1 folder=$2 memory=$3 tap=$4 mac=$5 words=$6

uml() {
    # At a reboot, it executes argv[0] again, and leaks its tap. With a name that does not exist, it exits instead.
    # shellcheck disable=SC2086 # a list of words
    TMPDIR=/dev/shm exec -a /nonexistent/uml "$folder/linux" seccomp=on "mem=$memory" "ubd0=$folder/disk" root=/dev/ubda \
        $words "uml_dir=$folder" con=null con0=null,fd:1 "vec0:transport=tap,ifname=$tap,gro=1,mac=$mac"
}
qemu() {
    # As a boot loader does, this takes the newest kernel from the guest's disk.
    for file in vmlinuz initrd.img; do debugfs -R "dump /$(debugfs -R "stat /$file" "$folder/disk" |
        sed -n 's/^Fast link dest: "\(.*\)"/\1/p') $folder/$file" "$folder/disk"; done
    exec qemu-system-x86_64 -accel tcg -cpu Nehalem -m "$memory" -nodefaults -display none -no-reboot -serial stdio \
        -kernel "$folder/vmlinuz" -initrd "$folder/initrd.img" -append "root=/dev/vda console=ttyS0 mitigations=off net.ifnames=0 $words" \
        -drive "file=$folder/disk,format=raw,if=virtio,cache=unsafe" -device virtio-rng-pci \
        -netdev "tap,id=n,ifname=$tap,script=no,downscript=no" -device "virtio-net-pci,netdev=n,mac=$mac,romfile="
}

for _ in $(seq 20); do ("$kernel"); done
