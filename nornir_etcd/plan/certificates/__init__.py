"""Plans which certificates are issued on the controller and copied to the hosts.

Certificates expire and addresses change, while peers and clients must keep trusting the members. So a renewal keeps the
CA, and only a rotation replaces it. Serving members get their files one at a time.

For example, node2's certificate is about to expire. The first step issues a new one into the controller's folder, and
the second copies it to node2. If the run stops in between, the next run finds that the files differ and only copies.

Begin with `issue.plan_certificates`. It passes clusters that another tool built to `existing`, which uses `copies`.
`ca_rotation` replaces the CA, and `lost_key` begins that without the former key.
"""
