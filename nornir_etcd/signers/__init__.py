"""Stores a cluster's CAs and certificates on the controller, and signs new certificates.

Anyone who can read the CA's key can read all of the cluster's data, and a run may be interrupted while it writes. So a
key is only used if no other user can read it, each file is replaced atomically under a lock, and a new certificate is
checked before it is stored, whether this program or cfssl signed it.

For example, to renew the certificate of `etcd-1`, `CertificateStore.authority` loads the CA, and `sign.sign` issues and
checks a certificate. `CertificateStore.write_leaf` then replaces `members/etcd-1-key.pem` and `members/etcd-1.pem`. If
the run dies between the two files, the next run finds that they do not match, and issues a new pair.

Begin with `store`. The rules for certificates are in the package `pki`.
"""
