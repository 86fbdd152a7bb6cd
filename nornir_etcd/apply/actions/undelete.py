"""The actions of `undelete`."""

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.undelete.files import write_objects
from nornir_etcd.apply.undelete.stages import create_objects
from nornir_etcd.apply.undelete.undeletion import Undeletion
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.undelete.request import UndeleteRequest


@carries_out(
    Action.CREATE_OBJECTS,
    needs="the API server answers; no object of the same name exists",
    proof="the API server has accepted each object",
    undo="delete the objects again",
)
def _create_objects(task: Task, work: StepWork) -> Result:
    """Create deleted objects through the API server, and reserve released volumes for their claims."""
    create_objects(_undeletion(work), work.report_progress)
    return Result(task.host, changed=True)


@carries_out(Action.WRITE_OBJECTS, needs="the objects were read", proof="the files are on disk", undo="remove them")
def _write_objects(work: StepWork) -> None:
    """Write deleted objects to files for kubectl."""
    if folder := work.desired.get(UndeleteRequest).folder:
        write_objects(_undeletion(work), folder)


def _undeletion(work: StepWork) -> Undeletion:
    undeletion = work.desired.find(Undeletion)
    if undeletion is None:
        raise StepFailed("no objects were read")
    return undeletion
