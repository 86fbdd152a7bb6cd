"""These helpers provide static Pod manifests of the API server and of etcd, and show what an edit changed."""

from __future__ import annotations

import difflib
import json

import yaml

from nornir_etcd.model.apiserver import TRUSTED_CA
from tests.unit.program import ROOT

KUBEADM = """\
apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint: 192.0.2.11:6443
  creationTimestamp: null
  labels:
    component: kube-apiserver
    tier: control-plane
  name: kube-apiserver
  namespace: kube-system
spec:
  containers:
  - command:
    - kube-apiserver
    - --advertise-address=192.0.2.11
    - --allow-privileged=true
    - --authorization-mode=Node,RBAC
    - --client-ca-file=/etc/kubernetes/pki/ca.crt
    - --enable-admission-plugins=NodeRestriction
    - --enable-bootstrap-token-auth=true
    - --etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt
    - --etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt
    - --etcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client.key
    - --etcd-servers=https://127.0.0.1:2379
    - --kubelet-client-certificate=/etc/kubernetes/pki/apiserver-kubelet-client.crt
    - --kubelet-client-key=/etc/kubernetes/pki/apiserver-kubelet-client.key
    - --kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname
    - --proxy-client-cert-file=/etc/kubernetes/pki/front-proxy-client.crt
    - --proxy-client-key-file=/etc/kubernetes/pki/front-proxy-client.key
    - --requestheader-allowed-names=front-proxy-client
    - --requestheader-client-ca-file=/etc/kubernetes/pki/front-proxy-ca.crt
    - --requestheader-extra-headers-prefix=X-Remote-Extra-
    - --requestheader-group-headers=X-Remote-Group
    - --requestheader-username-headers=X-Remote-User
    - --secure-port=6443
    - --service-account-issuer=https://kubernetes.default.svc.cluster.local
    - --service-account-key-file=/etc/kubernetes/pki/sa.pub
    - --service-account-signing-key-file=/etc/kubernetes/pki/sa.key
    - --service-cluster-ip-range=10.96.0.0/12
    - --tls-cert-file=/etc/kubernetes/pki/apiserver.crt
    - --tls-private-key-file=/etc/kubernetes/pki/apiserver.key
    image: registry.k8s.io/kube-apiserver:v1.33.1
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 8
      httpGet:
        host: 192.0.2.11
        path: /livez
        port: probe-port
        scheme: HTTPS
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    name: kube-apiserver
    ports:
    - containerPort: 6443
      name: probe-port
      protocol: TCP
    readinessProbe:
      failureThreshold: 3
      httpGet:
        host: 192.0.2.11
        path: /readyz
        port: probe-port
        scheme: HTTPS
      periodSeconds: 1
      timeoutSeconds: 15
    resources:
      requests:
        cpu: 250m
    startupProbe:
      failureThreshold: 24
      httpGet:
        host: 192.0.2.11
        path: /livez
        port: probe-port
        scheme: HTTPS
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    volumeMounts:
    - mountPath: /etc/ssl/certs
      name: ca-certs
      readOnly: true
    - mountPath: /etc/kubernetes/pki
      name: k8s-certs
      readOnly: true
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  volumes:
  - hostPath:
      path: /etc/ssl/certs
      type: DirectoryOrCreate
    name: ca-certs
  - hostPath:
      path: /etc/kubernetes/pki
      type: DirectoryOrCreate
    name: k8s-certs
status: {}
"""
"""As kubeadm 1.33 writes it."""
ARGS = """\
# written by hand
apiVersion: "v1"
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}   # no annotations yet
spec:
    hostNetwork: true
    containers:
        - name: sidecar
          command: ['kube-apiserver', '--etcd-cafile=/not/this/one']
        - name: kube-apiserver
          image: 'rancher/hardened-kubernetes:v1.30.2'
          command: [ kube-apiserver ]
          args:
            - '--etcd_cafile=/old/ca.crt'   # the CA
            - "--etcd-keyfile"
            - "/old/client.key"   # two words

            - --etcd-servers=https://192.0.2.11:2379
            - --etcd-servers=https://192.0.2.12:2379,https://192.0.2.13:2379
            - --secure-port
            - "6444"
            - --bind-address=192.0.2.11
            - --v=2      # the last one
          volumeMounts:
            - { name: tls, mountPath: /srv/tls/ , subPath: etcd }
            - { name: scratch, mountPath: /srv/tls/scratch }
          securityContext: { runAsUser: 998 }
    volumes:
        - name: tls
          hostPath: { path: /srv/tls }
        - name: scratch
          emptyDir: {}
"""
"""Two words, underscores, a list that goes on, comments everywhere; kubelets take all of it."""
JSON = json.dumps(yaml.safe_load(KUBEADM), indent=2) + "\n"
FLAGS = {
    "etcd-cafile": "/etc/kubernetes/pki/etcd/ca.pem",
    "etcd-certfile": "/etc/kubernetes/pki/apiserver-etcd-client.pem",
    "etcd-keyfile": "/etc/kubernetes/pki/apiserver-etcd-client-key.pem",
}
TRUST = {TRUSTED_CA: "5e:ed"}
KUBEADM_ETCD = (ROOT / "tests/data/kubeadm/etcd.yaml").read_text().replace("10.90.0.11", "192.0.2.1")


def manifest(*flags: str) -> str:
    container = {"name": "kube-apiserver", "command": ["kube-apiserver", *flags]}
    return json.dumps({"kind": "Pod", "spec": {"containers": [container]}})


def changes(before: str, after: str) -> list[str]:
    """Return the lines that were taken away and added, with their signs."""
    diff = difflib.ndiff(before.splitlines(keepends=True), after.splitlines(keepends=True))
    return [line.rstrip("\r\n") for line in diff if line[0] in "+-"]
