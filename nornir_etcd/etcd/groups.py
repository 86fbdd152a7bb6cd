"""The API groups of Kubernetes' built-in resources, which the keys in etcd do not contain."""

_RESOURCES = {
    "": """configmaps endpoints events limitranges namespaces nodes persistentvolumeclaims persistentvolumes pods
        podtemplates replicationcontrollers resourcequotas secrets serviceaccounts services""",
    ".admissionregistration.k8s.io": """mutatingwebhookconfigurations validatingadmissionpolicies
        validatingadmissionpolicybindings validatingwebhookconfigurations""",
    ".apps": "controllerrevisions daemonsets deployments replicasets statefulsets",
    ".autoscaling": "horizontalpodautoscalers",
    ".batch": "cronjobs jobs",
    ".certificates.k8s.io": "certificatesigningrequests clustertrustbundles",
    ".coordination.k8s.io": "leasecandidates leases",
    ".discovery.k8s.io": "endpointslices",
    ".flowcontrol.apiserver.k8s.io": "flowschemas prioritylevelconfigurations",
    ".networking.k8s.io": "ingressclasses ingresses ipaddresses networkpolicies servicecidrs",
    ".node.k8s.io": "runtimeclasses",
    ".policy": "poddisruptionbudgets",
    ".rbac.authorization.k8s.io": "clusterrolebindings clusterroles rolebindings roles",
    ".resource.k8s.io": "deviceclasses resourceclaims resourceclaimtemplates resourceslices",
    ".scheduling.k8s.io": "priorityclasses",
    ".storage.k8s.io": """csidrivers csinodes csistoragecapacities storageclasses volumeattachments
        volumeattributesclasses""",
}
_GROUPS = {resource: group for group, resources in _RESOURCES.items() for resource in resources.split()}


def qualified_resource(resource: str) -> str:
    """Return a resource's name with its API group, such as `deployments.apps`; empty if the group is unknown."""
    if "." in resource:
        return resource
    return resource + _GROUPS[resource] if resource in _GROUPS else ""
