"""Why a running etcd rejects the controller's requests, and what the operator can do about it.

A denial is an answer from the member, so it never means that the member is down.
"""

import shlex
from typing import Literal, NamedTuple

from nornir_etcd.model.fault import Fault

Cause = Literal["no user", "no role", "no name", "busy", "tls", "scheme"]
"""The reason for which etcd rejects the controller.

- no user: authentication is on, and etcd has no user with the client certificate's common name.
- no role: that user lacks the role root.
- no name: etcd received no user name.
- busy: etcd accepts no further requests for now.
- tls: the handshake fails, because one side does not accept the other's certificate.
- scheme: only one side uses TLS.
"""

AUTHENTICATION = "etcd's authentication is on"


class Denial(NamedTuple):
    """A member's rejection of the controller's requests, because of authentication, TLS or overload.

    Attributes:
        cause: the reason for the rejection.
        user: the common name of the client certificate that was used; empty if it has none, None without a certificate.
        error: the error message, for the causes `tls` and `scheme`. For `tls`, it includes a remedy.
        remedy: the remedy, for the cause `scheme`.
    """

    cause: Cause
    user: str | None = None
    error: str = ""
    remedy: str = ""

    @property
    def is_about_user(self) -> bool:
        """Whether etcd's authentication is the cause. Users and roles are the same on all members."""
        return self.cause not in {"busy", "tls", "scheme"}

    @property
    def is_about_tls(self) -> bool:
        """Whether TLS is the cause, so that the connection fails before etcd receives a request."""
        return self.cause in {"tls", "scheme"}

    @property
    def fault(self) -> Fault:
        """The denial as a message for the operator, with a remedy."""
        if self.cause == "tls":
            remedy = "if a certificate has expired or is refused, run `nornir-etcd certs renew`"
            return Fault(f"the controller cannot ask the members: {self.error}", remedy)
        if self.cause == "scheme":
            return Fault(self.error, self.remedy)
        if self.cause == "busy":
            remedy = "find the cause with `nornir-etcd diagnose`; then run the same command again"
            return Fault("etcd is overloaded: it refuses with 'too many requests'", remedy)
        named = "a client certificate whose common name is a user of etcd with the role root"
        if self.user is None:
            fault = f"{AUTHENTICATION}, there is no client certificate, and users with passwords are not supported"
            return Fault(fault, f"use mutual TLS and {named}, or etcdctl with --user")
        if not self.user:
            return Fault(f"{AUTHENTICATION}, and the client certificate has no name", f"use {named}")
        return self._user_fault(shlex.quote(self.user))

    def _user_fault(self, user: str) -> Fault:
        if self.cause == "no name":
            # etcd takes the user from a certificate only with this flag (AuthInfoFromCtx in
            # server/etcdserver/v3_server.go).
            remedy = "start etcd with --client-cert-auth, one member at a time, each healthy before the next"
            return Fault(f"{AUTHENTICATION}, and it ignores the name in the client certificate ({user})", remedy)
        grant = f"`etcdctl user grant-role {user} root`"
        if self.cause == "no role":
            fault = f"{AUTHENTICATION}, and the client certificate's user {user} lacks the role root"
            return Fault(fault, f"as etcd's user root, run {grant}")
        fault = f"{AUTHENTICATION}, and it has no user {user}, the name in the client certificate"
        return Fault(fault, f"as etcd's user root, run `etcdctl user add {user} --no-password` and {grant}")
