"""Skips the objects that the operator has excluded."""

from collections.abc import Mapping, Sequence

from nornir_etcd.exceptions import StepFailed, argument
from nornir_etcd.model.objects import DEFINITIONS, Catalogue, ObjectId
from nornir_etcd.plan.undelete.accident import Deleted
from nornir_etcd.plan.undelete.request import Target

EXCLUDED = "it is excluded"


def apply_exclusions(
    objects: Mapping[ObjectId, Deleted], exclusions: Sequence[Target], catalogue: Catalogue
) -> dict[ObjectId, Deleted]:
    """Return all objects, with the excluded ones marked as skipped. A namespace or a CRD excludes its objects too.

    Raises:
        StepFailed: an exclusion matches nothing. Otherwise a typo would restore the object that it was to exclude.
    """
    definitions = (deleted.stored.body for name, deleted in objects.items() if name.resource == DEFINITIONS)
    catalogue = catalogue.with_definitions(filter(None, definitions))
    result = dict(objects)
    for target in exclusions:
        resource = catalogue.called(target.resource)
        full_name = resource.name if resource else target.resource.lower()
        matches = [
            name
            for name in objects
            if any(part.resource == full_name and target.name in {"", part.name} for part in (name, *name.containers))
        ]
        if not matches:
            problem = f"{argument('exclude')}: {target} is not among the objects that were found"
            raise StepFailed(problem, remedy="correct or remove it; a dry run without it shows their names")
        result |= {name: objects[name].skip(EXCLUDED) for name in matches}
    return result
