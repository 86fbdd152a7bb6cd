"""Connects to etcd members over gRPC and HTTP, and provides the Nornir connection plugin `etcd`.

A firewall often keeps the controller away from a member's client port, so a connection goes either directly or through
the host's SSH session. Callers make the same calls on both routes. When a call fails, gRPC reports very different
problems with the same status code, such as a closed port and an expired certificate.

The invariant: every call has a time limit, and a failed gRPC call raises a subclass of `EtcdError` that names the
cause. From that error, a caller can tell whether a write may have taken effect. For example, etcd rejects a request if
it has no leader, but it may still apply a request that timed out:

>>> from nornir_etcd.etcd_client.errors import explain_rpc_error, may_have_taken_effect
>>> for details in ("etcdserver: no leader", "etcdserver: request timed out"):
...     error = explain_rpc_error("UNAVAILABLE", details, endpoint="192.0.2.1:2379", timeout=3)
...     print(type(error).__name__, may_have_taken_effect(error))
EtcdRefused False
EtcdTimeout True

Begin with `route.py`, which connects over either route. During an observation, `observe/member.py` chooses the route.
`route.py` keeps to that choice, and only chooses itself if the member was not observed. Then read `rpc.py` for gRPC
calls, and `https.py` for metrics and probes.
"""
