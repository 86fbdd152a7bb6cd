"""Issues certificates and copies them to the hosts.

A member with a bad certificate is cut off from its peers and clients. So issuing never changes a host, and placing is a
separate step. For example, a renewal saves a new certificate on the controller (`issue`), and then verifies it, copies
it to the host, and checks that etcd serves it (`place`).

Begin with those two modules. `existing` renews the certificates of clusters that another tool built.
"""
