"""Checks that the API servers keep answering while a member restarts, and that they connect to etcd with TLS."""

from nornir_etcd.checks import cis
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, Findings, MemberState, declared
from nornir_etcd.etcd.transport import is_plain
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.plan.apiserver.reliance import (
    apiserver_on,
    downtime_clause,
    downtime_sentence,
    single_member_apiservers,
    single_member_overrides,
)

MIRROR_POD = "https://github.com/kubernetes/kubernetes/issues/139502"
TLS_FLAGS = {"etcd-certfile": "1.2.23", "etcd-keyfile": "1.2.23", "etcd-cafile": "1.2.26"}
"""The API server's TLS flags for etcd, each with the number of the CIS recommendation that requires it."""

check = Checks()


def _could_use_more_members(facts: ClusterFacts, name: str) -> bool:
    """Only hosts with an API server, in clusters of several members, unless the inventory keeps its endpoints."""
    member = facts.state.member(name)
    may_change = member.settings.etcd_apiserver_endpoints != "keep" and len(facts.state.members) > 1
    return may_change and isinstance(apiserver_on(member), ApiServer)


@check.member(
    "apiserver.endpoints",
    HOST,
    "advice",
    only=_could_use_more_members,
    settings=("etcd_apiserver_endpoints",),
    rule=MIRROR_POD,
)
def _check_endpoints(check: Check, member: MemberState) -> Finding:
    """Does the API server on the host keep answering while one member restarts?

    Cause: `--etcd-servers` or `--etcd-servers-overrides` of the API server lists only one member. kubeadm sets it up
    that way.

    Remedy: Run `nornir-etcd apiservers`, which gives the API servers all members. Edit `--etcd-servers-overrides` by
    hand. To keep the endpoints as they are, set `etcd_apiserver_endpoints` to `keep`.
    """
    sole = single_member_apiservers(check.state)
    if member.name not in sole and (name := single_member_overrides(check.state).get(member.name)):
        remedy = "list all members in --etcd-servers-overrides of the API servers, separated by semicolons"
        fault = f"its API server stops when {name} does: --etcd-servers-overrides lists only that member"
        return check.advice(fault, remedy, member=name)
    if member.name not in sole:
        return check.ok("its API server does not rely on a single member")
    # For advice, reports show only the remedy, once for all members.
    remedy = f"{downtime_sentence(check.state, sole)}; to use all members, run `nornir-etcd apiservers`"
    name = sole[member.name]
    message = f"its API server stops when {'its own member' if name == member.name else name} does"
    return check.advice(message + downtime_clause(check.state, {member.name: name}), remedy, member=name)


def _is_requested(facts: ClusterFacts, name: str) -> bool:
    """Only if `--check` selects it, on hosts with an API server in a static Pod."""
    return facts.has_selection and declared(facts, name)


@check.member("apiserver.tls", HOST, "advice", only=_is_requested)
def _check_tls(check: Check, member: MemberState) -> Findings:
    """Does the API server on the host connect to etcd with TLS, a CA and a client certificate?

    It reads the manifest. `tls.open.client` reports whether etcd accepts a client without a certificate.

    Cause: The API server has an endpoint with http://, or lacks `--etcd-cafile`, `--etcd-certfile` or `--etcd-keyfile`.

    Remedy: Once etcd has mutual TLS, give the API server these flags and https:// endpoints, one host at a time.
    """
    apiserver = check.require(apiserver_on(member))
    if apiserver is None:
        return ()
    missing = {flag: number for flag, number in TLS_FLAGS.items() if not apiserver.files.get(flag)}
    faults = [f"CIS {number} expects --{flag}" for flag, number in missing.items()]
    if plain := [url for urls in apiserver.etcd_lists for url in urls if is_plain(url)]:
        faults.append(f"{plain[0]} has no TLS")
    if not faults:
        return check.ok("its API server connects to etcd with mutual TLS")
    check = check.showing(**cis.failing((TLS_FLAGS if plain else missing).values()))
    message = f"the API server lacks mutual TLS to etcd: {', '.join(faults)}"
    # For advice, reports show only the remedy, so the remedy repeats the message.
    return check.advice(message, f"{message}; once etcd has mutual TLS, correct {member.paths.apiserver_manifest}")
