"""Restores deleted Kubernetes objects through the API server, or writes them to files.

One request cannot restore everything: an owner may not exist yet, and the creator becomes the manager of all fields. So
each object is first created and then completed. An incomplete object shows what it lacks, in an annotation or in its
field managers, so the next run can continue after an interruption.

For example, a Secret belongs to a custom resource. It is created first, with its owner noted in an annotation. Once the
owner exists, the Secret gets an ownerReference with the new UID, and then its previous field managers.

Begin with `stages.create_objects`. `search` finds the objects. `nornir_etcd.plan.undelete` decides what is done with
them, and explains the terms.
"""
