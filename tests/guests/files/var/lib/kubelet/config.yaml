apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /etc/kubernetes/manifests
cgroupDriver: systemd
enableServer: false
makeIPTablesUtilChains: false
authentication:
  webhook:
    enabled: false
authorization:
  mode: AlwaysAllow
