"""Checks that a kubelet will start etcd's static Pod, and no second Pod named etcd."""

import posixpath
import re
import shlex

from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState, started_by_kubelet, started_hosts

EVERY_FILE = "https://github.com/kubernetes/kubernetes/issues/129364"
_VERDICT_ORDER = ("same", "unreadable", "other", "unset")
"""The results of comparing a kubelet's static Pod folder with the manifest's folder, the best first."""

check = Checks()


@check.member("preflight.kubelet", HOST, "critical", only=started_by_kubelet)
def check_kubelet(check: Check, member: MemberState) -> Finding:
    """Does a kubelet run static Pods from the manifest's folder?

    Cause: The kubelet is stopped, has no `staticPodPath`, or reads static Pods from another folder.

    Remedy: Start the kubelet. Set `staticPodPath` in its configuration and restart it, or set `kube_base_dir` to the
    parent of the `manifests` folder that it reads.
    """
    expected = member.paths.manifests
    kubelets = member.host_details.kubelets
    kubelets = check.require(kubelets, "the kubelet's arguments could not be read", "look at it on the host")
    if not kubelets:
        start = f"on {member.name}, run `systemctl start kubelet`; `journalctl --unit=kubelet` shows why it ended"
        return check.critical("no kubelet runs: nothing would start the Pod", start)
    # A host may run several kubelets, for example the nodes of kind.
    best = min(kubelets, key=lambda kubelet: _VERDICT_ORDER.index(kubelet.verdict))
    check = check.showing(pid=best.pid, source=best.source, static_pods=best.path or "none")
    if best.verdict == "same":
        return check.ok(f"a kubelet runs static Pods from {expected}")
    if best.verdict == "unreadable":
        fault = f"the kubelet's configuration {best.source} could not be read"
        return check.unknown(fault, "make it readable for root")
    remedy = f"set staticPodPath: {expected} in the kubelet's configuration and restart it"
    if best.verdict == "unset":
        fault = f"the kubelet runs no static Pods: neither a flag nor {best.source} names a folder"
        return check.critical(f"{fault}, expected {expected}", remedy)
    if best.path.endswith("/manifests"):
        remedy = f"{remedy}, or set kube_base_dir: {best.path.removesuffix('/manifests')}"
    return check.critical(f"the kubelet runs static Pods from {best.path} ({best.source}), expected {expected}", remedy)


@check.member("preflight.manifests", HOST, "critical", only=started_hosts, rule=EVERY_FILE)
def _check_folder(check: Check, member: MemberState) -> Finding:
    """Is etcd's manifest the only file in its folder that defines a Pod named etcd?

    The kubelet runs every file in the folder, unless its name begins with a dot.

    Severity: critical if another file defines a Pod or container named etcd; warning if only its name begins with
    `etcd`.

    Cause: A copy of the manifest was saved in the same folder, or another tool has deployed etcd there.

    Remedy: Find out which file the running etcd comes from, and move the others out of the folder.
    """
    return evaluate_manifest_folder(check, member, "^etcd")


def evaluate_manifest_folder(check: Check, member: MemberState, suspect: str) -> Finding:
    """Return the finding about the files besides etcd's manifest in the folder of static Pods.

    Args:
        check: the running check.
        member: the member on whose host the folder is.
        suspect: a regular expression for file names that get a warning even if the file defines no etcd Pod.
    """
    path = member.paths.manifests
    manifests = check.require(member.host_details.manifests, f"{path} could not be read", "look at it on the host")
    check = check.showing(folder=path, others=", ".join(manifests.files) or "none")
    moving = (
        posixpath.basename(member.paths.other_mode_definition) if member.lacks_definition or member.is_moving else ""
    )
    if duplicates := [name for name in manifests.etcd if name != moving]:
        fault = f"{path} holds another Pod or container named etcd: {', '.join(duplicates)}"
        remedy = f"find out which file the running etcd comes from, and move the others out of {path}"
        return check.critical(f"{fault}; the kubelet runs every file there", remedy)
    if suspects := [name for name in manifests.files if re.search(suspect, name) and name != moving]:
        files = shlex.join(f"{path}/{name}" for name in suspects)
        remedy = f"if no Pod runs from it: on {member.name}, run `mv {files} {member.paths.staging}/`"
        return check.warning(f"{path} holds {', '.join(suspects)}, which the kubelet also treats as a Pod", remedy)
    return check.ok(f"{path} holds no second etcd")
