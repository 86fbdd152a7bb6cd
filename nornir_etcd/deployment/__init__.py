"""How etcd is deployed on a host: the deploy modes, their files, and the runtimes that start etcd."""
