"""Why an etcd that runs does not serve the controller, and what helps.

A refusal is an answer: it never shows that a member is down.
"""

import shlex
from typing import Literal, NamedTuple

from nornir_etcd.model.fault import Fault

Cause = Literal["no user", "no role", "no name", "busy", "tls", "scheme"]
"""no user: etcd's authentication is on, and it has no user with the client certificate's common name. no role: that
user lacks the role root. no name: etcd got no user name. busy: it refuses further requests for now. tls: the handshake
fails, because one side does not accept the other's certificate. scheme: only one side uses TLS."""

AUTHENTICATION = "etcd's authentication is on"


class Denial(NamedTuple):
    """A member's refusal.

    Attributes:
        cause: what it is about.
        user: the common name of the client certificate that was used; empty if it has none, None without a certificate.
        error: for `tls`, what has failed, with its remedy. For `scheme`, what has failed.
        remedy: for `scheme`, what helps.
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
        """Whether the connection fails before etcd gets a call."""
        return self.cause in {"tls", "scheme"}

    @property
    def fault(self) -> Fault:
        """The cause in words, and its remedy."""
        if self.cause == "tls":
            remedy = "if a certificate has expired or is refused, run `nornir-etcd certs renew`"
            return Fault(f"the controller cannot ask the members: {self.error}", remedy)
        if self.cause == "scheme":
            return Fault(self.error, self.remedy)
        if self.cause == "busy":
            remedy = "find the clients that load it, or a slow disk; then run the same command again"
            return Fault("etcd is overloaded: it refuses with 'too many requests'", remedy)
        named = "a client certificate whose common name is a user of etcd with the role root"
        if self.user is None:
            fault = f"{AUTHENTICATION}, there is no client certificate, and users with passwords are not supported"
            return Fault(fault, f"use mutual TLS and {named}, or etcdctl with --user")
        if not self.user:
            return Fault(f"{AUTHENTICATION}, and the client certificate has no name", f"use {named}")
        return self._of_user(shlex.quote(self.user))

    def _of_user(self, user: str) -> Fault:
        if self.cause == "no name":
            # Only with this flag does etcd read a name from it (AuthInfoFromCtx in server/etcdserver/v3_server.go).
            remedy = "start etcd with --client-cert-auth, one member at a time, each healthy before the next"
            return Fault(f"{AUTHENTICATION}, and it ignores the name in the client certificate ({user})", remedy)
        grant = f"`etcdctl user grant-role {user} root`"
        if self.cause == "no role":
            fault = f"{AUTHENTICATION}, and the client certificate's user {user} lacks the role root"
            return Fault(fault, f"as etcd's user root, run {grant}")
        fault = f"{AUTHENTICATION}, and it has no user {user}, the name in the client certificate"
        return Fault(fault, f"as etcd's user root, run `etcdctl user add {user} --no-password` and {grant}")
