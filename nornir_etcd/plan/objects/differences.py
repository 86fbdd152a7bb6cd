"""Finds the fields in which two objects of the same name differ. Pure: no I/O."""

from nornir_etcd.model.objects import Body, ObjectId, Stored
from nornir_etcd.plan.objects.bodies import as_new


def differences(name: ObjectId, former: Body, present: Body) -> tuple[str, ...]:
    """Return the paths of those fields, without their values. What the server has set does not count."""
    first, second = (as_new(Stored(name, "", body))[0] for body in (former, present))
    return tuple(sorted(field for field in {*first, *second} if first.get(field) != second.get(field)))
