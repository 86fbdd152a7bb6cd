"""Distributes etcd's images and binaries without internet access: to a private registry, or to the hosts over SSH.

In an air-gapped network, images arrive as tar files from various tools. They may be damaged, and they often name
another registry than the inventory does. So every blob is checked against its digest before it is sent, and the image
gets the name that the inventory uses. An image that the target already has is not sent again.

For example, an archive with the public image matches the inventory's private image, because name and tag agree:

>>> from nornir_etcd.images.reference import name_and_tag
>>> name_and_tag("registry.k8s.io/etcd:3.5.16-0")
'etcd:3.5.16-0'
>>> name_and_tag("registry.example.com/platform/etcd:3.5.16-0")
'etcd:3.5.16-0'

Begin reading at `archive.py`, which reads the files, and `choice.py`, which selects an image. Then `push.py` sends the
image to a registry, or `provide.py` sends it to a host.
"""
