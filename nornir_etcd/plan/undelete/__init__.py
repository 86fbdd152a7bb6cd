"""Decides which deleted Kubernetes objects `undelete` creates again, with which content and in which order.

A stored object cannot simply be sent back to the API server. Its owners get new UIDs, and controllers react to it at
once. The plan must not let a controller replace an object's data before that data is back. An object that somebody has
recreated meanwhile is reported, not overwritten.

For example, a namespace had a StatefulSet with a PersistentVolumeClaim. The namespace is created first, then the claim,
and only then the StatefulSet, which would otherwise create an empty claim. Its Pods are left to its controller.

Begin with `choice.choose`, which returns an `item.UndeleteItem` for each object. `accident` selects the deletions to
undo, and `planner` builds the plan. The package uses these terms:

- A source is a database that is searched: etcd's history, a backup or a snapshot file.
- A body is an object's JSON as a dictionary.
- A definition is a CustomResourceDefinition (CRD), and a claim is a PersistentVolumeClaim.
- A container is a namespace or a CRD, whose deletion also deletes its objects.
- The argument `creates` is false if the objects are written to files instead of being created.
"""
