"""Turns failed gRPC calls to etcd into errors that name the cause and the remedy.

etcd's error messages are taken from its api/v3rpc/rpctypes/error.go.
"""

import re
from typing import NamedTuple

from nornir_etcd.exceptions import EtcdError, EtcdRefused, EtcdTimeout, EtcdTlsError, EtcdUnreachable
from nornir_etcd.model.denial import Cause

LEARNER_NOT_READY = "etcdserver: can only promote a learner member which is in sync with leader"
NOT_A_LEARNER = "etcdserver: can only promote a learner member"
TOO_MANY_LEARNERS = "etcdserver: too many learner members in cluster"
MEMBER_NOT_FOUND = "etcdserver: member not found"
PEER_URL_EXISTS = "etcdserver: Peer URLs already exists"
NOT_ENOUGH_STARTED = "etcdserver: re-configuration failed due to not enough started members"
UNHEALTHY = "etcdserver: unhealthy cluster"
LEADER_CHANGED = "etcdserver: leader changed"
NOT_LEADER = "etcdserver: not leader"
NO_LEADER = "etcdserver: no leader"
STOPPED = "etcdserver: server stopped"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"

_REFUSALS: dict[str, Cause] = {
    "etcdserver: user name not found": "no user",
    "etcdserver: permission denied": "no role",
    "etcdserver: user name is empty": "no name",
    # HashKV and Snapshot return these errors of server/auth/store.go without translating them.
    "auth: user not found": "no user",
    "auth: permission denied": "no role",
    "auth: user name is empty": "no name",
    "etcdserver: too many requests": "busy",
}
"""etcd's error messages that concern the client's rights or the load, rather than the member's health."""

QUORUM_REMEDY = "check that a majority of the members is running; if so, run `nornir-etcd diagnose`"
ADDRESS_REMEDY = "check that address and port are those of etcd's client URL"
NOT_RUNNING_REMEDY = "check that etcd runs and listens there"
_CREATE_USER = "create an etcd user with the client certificate's common name and the role root"
_NAME_USER = "use a client certificate whose common name is an etcd user"

REMEDIES = {
    LEARNER_NOT_READY: "see the learner's log: it must run, and leader and learner must reach each other's peer port; "
    "if it is only slow, run `nornir-etcd diagnose`",
    NOT_A_LEARNER: "it votes already; read the member list again",
    TOO_MANY_LEARNERS: "promote or remove the existing learner, then add this one",
    MEMBER_NOT_FOUND: "read the member list again; an ID that was removed never comes back",
    PEER_URL_EXISTS: "give the new member another peer URL, or see whose this one is (etcdctl member list)",
    NOT_ENOUGH_STARTED: "start the members that have never started, or remove them, before a voter leaves",
    # mayAddMember and mayRemoveMember in server/etcdserver/server.go. A voter that is down can still be removed.
    UNHEALTHY: "this member must have been connected to the other voters for 5 s: check that they run, and "
    "that their peer ports are open to it; remove a voter only if it is lost for good",
    LEADER_CHANGED: QUORUM_REMEDY,
    NOT_LEADER: QUORUM_REMEDY,
    NO_LEADER: QUORUM_REMEDY,
    STOPPED: "see etcd's log: it is stopping",
    "etcdserver: given member URLs are invalid": "use a peer URL such as https://192.0.2.1:2380",
    "etcdserver: rpc not supported for learner": "ask a member that votes",
    "etcdserver: permission denied": "give the client certificate's user the role that it needs; for members, root",
    "auth: permission denied": "give the client certificate's user the role root",
    "auth: user not found": _CREATE_USER,
    "etcdserver: user name not found": _CREATE_USER,
    "auth: user name is empty": _NAME_USER,
    "etcdserver: user name is empty": _NAME_USER,
    "etcdserver: too many requests": "etcd is overloaded; see why with `nornir-etcd diagnose`, or try again later",
}
"""The remedy for each of etcd's error messages. Callers add the remedy for errors that are not listed."""

# If etcd sent no message of its own, these gRPC codes mean that the call was interrupted and may have taken effect.
_UNSPECIFIC_CODES = ("UNKNOWN", "CANCELLED", "INTERNAL")


def is_refusal(error: Exception, *texts: str) -> bool:
    """Return whether etcd refused a call with one of the given messages.

    Whole messages are compared, because `NOT_A_LEARNER` is a prefix of `LEARNER_NOT_READY`.

    Args:
        error: any exception.
        texts: etcd's error messages, such as the constants in this module.
    """
    return isinstance(error, EtcdRefused) and error.found.partition(" ")[2] in texts


def refusal_cause(error: Exception) -> Cause | None:
    """Return why etcd does not serve a client, such as a missing role or overload; None for other errors."""
    return next((cause for text, cause in _REFUSALS.items() if is_refusal(error, text)), None)


def is_temporary(error: Exception) -> bool:
    """Return whether an error is temporary: nothing was changed, and the same call may be repeated."""
    return is_refusal(error, LEARNER_NOT_READY, UNHEALTHY, LEADER_CHANGED, NOT_LEADER, NO_LEADER)


def may_have_taken_effect(error: Exception) -> bool:
    """Return whether the call may have taken effect, or may still do so, despite the error.

    Args:
        error: the EtcdError of a call that writes.
    """
    if not isinstance(error, EtcdRefused):
        return True
    code, _, text = error.found.partition(" ")
    return text == STOPPED or (code in _UNSPECIFIC_CODES and not text.startswith("etcdserver: "))


class _Cause(NamedTuple):
    """A rule that maps a substring of a gRPC error to an exception class, a reason and a remedy."""

    text: str
    error: type[EtcdError]
    reason: str  # If the reason is empty, gRPC's own message is shortened and used instead.
    remedy: str
    is_other_server: bool = False


_CA_REMEDY = "check that cacert is the CA of the served certificate"
_CLIENT_CERTIFICATE_REMEDY = (
    "use a client certificate that is valid now and issued by a CA that etcd trusts, "
    "with the name in --client-cert-allowed-hostname if that is set"
)
_RENEW_REMEDY = "run `nornir-etcd certs renew`, or correct the clock"
_CLIENT_REFUSED = "the client certificate was refused, or none was sent"
_SAN_REMEDY = "issue the member's certificate again with this address among its SANs"
_NETWORK_REMEDY = "check address, routes and firewall"
_DEADLINE_EXCEEDED = "context deadline exceeded"
_NO_HTTP2 = "the server speaks TLS without HTTP/2, so it is not etcd"
_NO_GRPC = "the server does not speak gRPC, so it is not etcd"

# The first entry whose text occurs in the error applies. The texts are from gRPC's C core (observed with grpcio 1.85
# and etcd 3.4.23, 3.5.1, 3.5.16 and 3.5.30) and from etcd's api/v3rpc/rpctypes/error.go, because etcd itself also sends
# UNAVAILABLE.
_CAUSES = (
    _Cause("etcdserver: request timed out", EtcdTimeout, "", QUORUM_REMEDY),
    # gRPC also sends the deadline to the server. If etcd notices the expiry first, the error has the code UNKNOWN.
    _Cause(_DEADLINE_EXCEEDED, EtcdTimeout, "", QUORUM_REMEDY),
    _Cause("etcdserver: ", EtcdRefused, "", ""),
    _Cause("certificate has expired", EtcdTlsError, "its certificate, or a CA, has expired", _RENEW_REMEDY),
    _Cause("certificate is not yet valid", EtcdTlsError, "its certificate is not valid yet", _RENEW_REMEDY),
    _Cause("CERTIFICATE_VERIFY_FAILED", EtcdTlsError, "its certificate is not signed by the CA in cacert", _CA_REMEDY),
    _Cause("Hostname Verification Check failed", EtcdTlsError, "its certificate is for other names", _SAN_REMEDY),
    # In TLS 1.2, etcd's alert ends the handshake. In TLS 1.3, the alert comes later, and gRPC cannot read it.
    _Cause("_ALERT_", EtcdTlsError, _CLIENT_REFUSED, _CLIENT_CERTIFICATE_REMEDY),
    _Cause("TSI_DATA_CORRUPTED", EtcdTlsError, _CLIENT_REFUSED, _CLIENT_CERTIFICATE_REMEDY),
    _Cause("missing selected ALPN", EtcdTlsError, _NO_HTTP2, ADDRESS_REMEDY, is_other_server=True),
    _Cause("WRONG_VERSION_NUMBER", EtcdTlsError, "the server does not use TLS", ADDRESS_REMEDY),
    # The connection attempt timed out after TCP had connected, but before the TLS handshake was done.
    _Cause(
        "Handshake read failed (Endpoint closing)", EtcdTimeout, "connected, but no TLS handshake", NOT_RUNNING_REMEDY
    ),
    _Cause("Handshake read failed", EtcdTlsError, "it closed the TLS handshake, so it serves no TLS", ADDRESS_REMEDY),
    _Cause("handshake failed", EtcdTlsError, "", ADDRESS_REMEDY),
    _Cause("before receiving SETTINGS frame", EtcdTimeout, "connected, but gRPC is silent", NOT_RUNNING_REMEDY),
    _Cause("Connection refused", EtcdUnreachable, "connection refused", NOT_RUNNING_REMEDY),
    _Cause("No such file or directory", EtcdUnreachable, "no such unix socket", "check that its tunnel is open"),
    _Cause("address lookup failed", EtcdUnreachable, "the name does not resolve", "check the address"),
    _Cause("timed out", EtcdUnreachable, "no answer to the TCP connection", _NETWORK_REMEDY),
    _Cause("handshaker shutdown", EtcdUnreachable, "no answer to the TCP connection", _NETWORK_REMEDY),
    _Cause("Failed to connect to remote host", EtcdUnreachable, "", _NETWORK_REMEDY),
    _Cause("Failed parsing HTTP/2", EtcdUnreachable, _NO_GRPC, ADDRESS_REMEDY, is_other_server=True),
)

_CAUSES_BY_CODE = {
    "DEADLINE_EXCEEDED": _Cause("", EtcdTimeout, "", QUORUM_REMEDY),
    # In TLS 1.3, a rejected client certificate may show only as a TCP reset, which discards the preceding alert.
    "UNAVAILABLE": _Cause("", EtcdUnreachable, "", "see etcd's log: it is stopping, or refuses the client certificate"),
}
_DEFAULT_CAUSE = _Cause("", EtcdRefused, "", "")


def explain_rpc_error(code: str, details: str, *, endpoint: str, timeout: float) -> EtcdError:
    """Return the error that explains a failed call.

    Args:
        code: name of the gRPC status code.
        details: error text from gRPC or etcd.
        endpoint: the channel's target.
        timeout: the call's time limit in seconds.
    """
    cause = next((cause for cause in _CAUSES if cause.text in details), _CAUSES_BY_CODE.get(code, _DEFAULT_CAUSE))
    reason = cause.reason or _shorten(details)
    if cause.error is EtcdRefused:
        reason = f"{code} {reason}"
    if cause.error is EtcdTimeout:
        # `timeout` is named only if it was the limit that expired: etcd and connection attempts have their own limits.
        # gRPC's own message about a deadline adds nothing.
        limit = f"within {timeout:g} s" if cause.text in {"", _DEADLINE_EXCEEDED} else "in time"
        reason = f"no answer {limit}" + (f" ({reason})" if cause.text else "")
    remedy = cause.remedy or REMEDIES.get(details, "")
    error = cause.error(f"etcd at {endpoint}", found=reason, remedy=remedy)
    error.is_other_server = cause.is_other_server
    return error


def _shorten(details: str) -> str:
    """Return only the cause in gRPC's error text: "failed to connect to ...; last error: CODE: ADDRESS: cause: OK"."""
    cause = details.rpartition("last error: ")[2].removesuffix(": OK")
    return re.sub(r"^[A-Z_]+: \w+:\S+: ", "", cause)
