apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels:
    component: etcd
    tier: control-plane
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: "https://10.77.0.11:2379"
    nornir-etcd/trusted-ca: "4b650e5c4785025dee7bd65e3c5c527356717d7a1c0bfef5b4ada8ca1e9cbe17"
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  terminationGracePeriodSeconds: 30
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: etcd
    image: "registry.ikubeops.local/ikubeops/etcd:3.5.30-0"
    imagePullPolicy: IfNotPresent
    command:
    - etcd
    - "--name=node-1"
    - "--data-dir=/var/lib/etcd"
    - "--listen-client-urls=https://127.0.0.1:2379,https://10.77.0.11:2379"
    - "--advertise-client-urls=https://10.77.0.11:2379"
    - "--listen-peer-urls=https://10.77.0.11:2380"
    - "--initial-advertise-peer-urls=https://10.77.0.11:2380"
    - "--initial-cluster=node-1=https://10.77.0.11:2380,node-2=https://10.77.0.12:2380,node-3=https://10.77.0.13:2380"
    - "--initial-cluster-state=new"
    - "--initial-cluster-token=etcd-example"
    - "--cert-file=/etc/kubernetes/pki/etcd/etcd.pem"
    - "--key-file=/etc/kubernetes/pki/etcd/etcd-key.pem"
    - "--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.pem"
    - "--client-cert-auth=true"
    - "--peer-cert-file=/etc/kubernetes/pki/etcd/etcd.pem"
    - "--peer-key-file=/etc/kubernetes/pki/etcd/etcd-key.pem"
    - "--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.pem"
    - "--peer-client-cert-auth=true"
    - "--listen-metrics-urls=http://127.0.0.1:2381"
    - "--quota-backend-bytes=2147483648"
    - "--snapshot-count=10000"
    - "--heartbeat-interval=100"
    - "--election-timeout=1000"
    - "--experimental-initial-corrupt-check=true"
    - "--experimental-compact-hash-check-enabled=true"
    - "--experimental-watch-progress-notify-interval=5s"
    - "--tls-min-version=TLS1.2"
    resources:
      requests:
        cpu: 100m
        memory: 100Mi
    securityContext:
      runAsUser: 0
      runAsGroup: 0
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop:
        - ALL
        add:
        - DAC_OVERRIDE
    startupProbe:
      httpGet:
        host: 127.0.0.1
        port: 2381
        path: "/livez"
        scheme: HTTP
      initialDelaySeconds: 10
      timeoutSeconds: 15
      failureThreshold: 24
      periodSeconds: 10
    livenessProbe:
      httpGet:
        host: 127.0.0.1
        port: 2381
        path: "/livez"
        scheme: HTTP
      initialDelaySeconds: 10
      timeoutSeconds: 15
      failureThreshold: 8
      periodSeconds: 10
    readinessProbe:
      httpGet:
        host: 127.0.0.1
        port: 2381
        path: "/readyz"
        scheme: HTTP
      timeoutSeconds: 15
      failureThreshold: 3
      periodSeconds: 1
    volumeMounts:
    - name: etcd-data
      mountPath: "/var/lib/etcd"
    - name: etcd-member
      mountPath: "/var/lib/etcd/member"
    - name: etcd-certs
      mountPath: "/etc/kubernetes/pki/etcd"
      readOnly: true
  volumes:
  - name: etcd-data
    hostPath:
      path: "/var/lib/etcd"
      type: Directory
  - name: etcd-member
    hostPath:
      path: "/var/lib/etcd/member"
      type: Directory
  - name: etcd-certs
    hostPath:
      path: "/etc/kubernetes/pki/etcd"
      type: Directory
