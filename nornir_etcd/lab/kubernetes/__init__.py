"""Runs a real Kubernetes control plane on lab hosts: `programs` finds the binaries, `control_plane` runs kubeadm."""
