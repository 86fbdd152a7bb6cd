"""The folders in which API servers store their own resources, and what kubectl calls them.

A folder has the name of its resource, except for SpecialDefaultResourcePrefixes in Kubernetes
(pkg/kubeapiserver/default_storage_factory_builder.go) and specialDefaultResourcePrefixes in OpenShift's API servers.
Custom resources are not here: their folder is GROUP/RESOURCE.
"""

OPENSHIFT = b"/openshift.io/"
"""The prefix of OpenShift's own API servers."""
NAMESPACED = frozenset(
    b"""configmaps controllerrevisions controllers cronjobs csistoragecapacities daemonsets deployments endpointslices
    events horizontalpodautoscalers ingress jobs leasecandidates leases limitranges networkpolicies
    persistentvolumeclaims poddisruptionbudgets pods podtemplates replicasets resourceclaims resourceclaimtemplates
    resourcequotas rolebindings roles secrets serviceaccounts services/endpoints services/specs statefulsets""".split()
)
CLUSTER_WIDE = frozenset(
    b"""certificatesigningrequests clusterrolebindings clusterroles clustertrustbundles csidrivers csinodes
    deviceclasses flowschemas ingressclasses ipaddresses minions mutatingwebhookconfigurations namespaces
    persistentvolumes podsecuritypolicy priorityclasses prioritylevelconfigurations resourceslices runtimeclasses
    servicecidrs storageclasses validatingadmissionpolicies validatingadmissionpolicybindings
    validatingwebhookconfigurations volumeattachments volumeattributesclasses""".split()
)
INTERNAL = frozenset((b"masterleases", b"peerserverleases", b"ranges"))
"""The folders with the API servers' internal state, which kubectl cannot list."""
RENAMED = {
    b"minions": b"nodes",
    b"controllers": b"replicationcontrollers",
    b"ingress": b"ingresses",
    b"podsecuritypolicy": b"podsecuritypolicies",
    b"services/specs": b"services",
    b"services/endpoints": b"endpoints",
}
"""The resource for each folder whose name differs from its resource's name."""
RENAMED_IN_OPENSHIFT = {
    b"oauth/accesstokens": b"oauthaccesstokens",
    b"oauth/authorizetokens": b"oauthauthorizetokens",
    b"oauth/clientauthorizations": b"oauthclientauthorizations",
    b"oauth/clients": b"oauthclients",
    b"useridentities": b"identities",
    b"registry/egressnetworkpolicy": b"egressnetworkpolicies",
    b"registry/sdnnetnamespaces": b"netnamespaces",
    b"registry/sdnnetworks": b"clusternetworks",
    b"registry/sdnsubnets": b"hostsubnets",
}
_OPENSHIFT_GROUPS = {
    "apps": ("deploymentconfigs",),
    "build": ("buildconfigs", "builds"),
    "image": ("images", "imagestreams"),
    "network": ("clusternetworks", "egressnetworkpolicies", "hostsubnets", "netnamespaces"),
    "oauth": ("oauthaccesstokens", "oauthauthorizetokens", "oauthclientauthorizations", "oauthclients"),
    "route": ("routes",),
    "template": ("brokertemplateinstances", "templateinstances", "templates"),
    "user": ("groups", "identities", "users"),
}
"""OpenShift's resources by API group.

kubectl needs the group, because custom resources have the same names, such as images.config.openshift.io.
"""
_KUBECTL_RESOURCES = frozenset(RENAMED.get(folder, folder).decode() for folder in NAMESPACED | CLUSTER_WIDE)


def kubectl_name(prefix: bytes, resource: str) -> str:
    """Return the name that `kubectl get` takes for a resource from `locate_key`; empty if no such name is known."""
    if resource.partition(".")[2].count("."):  # The name already includes its group, which has a dot.
        return resource
    if prefix == OPENSHIFT:
        groups = (group for group, resources in _OPENSHIFT_GROUPS.items() if resource in resources)
        return next((f"{resource}.{group}.openshift.io" for group in groups), "")
    return resource if resource in _KUBECTL_RESOURCES else ""
