"""A command is killed, another is typed, and the printed advice is followed to its end, while clients write.

Each kind of unfinished work meets each of five commands. A seed draws the step, static Pods or services, one, three or
five members, and whether to take a way back that the advice offers. Before half of the runs of `recover`, all disks but
the newest are destroyed. A walk passes if all of this holds:

- `restore` is never refused, nor is `recover` without a quorum. Any other refusal names a command in its first lines.
  Only after a minor upgrade has begun, `restore` may ask for the backup's release.
- `nightly` saves its backup if a quorum answers.
- The members are healthy voters of one cluster, with equal hashes. The API servers run, and no host shows unfinished
  work.
- Every acknowledged write is there. A confirmed restore may only discard those between its backup and the moment when
  it begins to replace data. After `restore --abort`, none may be missing.
"""

from __future__ import annotations

import time

import pytest

from tests.steps.cases import SEED
from tests.steps.jobs.job import deployed, succeed
from tests.steps.pairs import drawn_pairs
from tests.steps.unfinished import RESTORE
from tests.steps.walk import WRITES, Walk

pytestmark = pytest.mark.lab

PAIRS = drawn_pairs(SEED)


@pytest.fixture
def stage(labs, tmp_path, tmp_path_factory):
    """Five empty hosts. Each boots from its initial disk, so a walk that has failed leaves nothing to the next."""
    return labs.stage("both", tmp_path, tmp_path_factory)


@pytest.mark.parametrize("pair", PAIRS, ids=str)
def test_no_write_is_lost_between_two_commands(pair, stage, tmp_path, request):
    walk = Walk(pair, stage, tmp_path)
    try:
        walk.run()
    except AssertionError as error:
        walk.wrong.append(str(error))
    finally:
        print(*walk.transcript, sep="\n\n")  # noqa: T201 - pytest adds it to a failure
        request.node.user_properties += ({"unfinished": pair.work} | walk.figures).items()
    if walk.wrong:
        pytest.fail("\n".join(walk.wrong), pytrace=False)


def test_the_judge_finds_the_writes_of_a_restored_cluster_that_a_second_restore_has_lost(stage, tmp_path):
    deployed(stage, ["node-1"])
    walk = Walk(PAIRS[0]._replace(apiservers=0), stage, tmp_path)
    with walk.writer() as writer:
        succeed(stage, "backup create")
        writer.wait(WRITES)
        with writer.paused():
            succeed(stage, RESTORE)
            walk.restore = walk.restore_of("", time.time())
        writer.wait(WRITES)
        succeed(stage, RESTORE)
        walk.judge(writer, ["node-1"])
    assert walk.figures["discarded"] > 0
    assert walk.figures["lost"] >= WRITES
    (complaint,) = walk.wrong
    assert complaint.startswith(f"{walk.figures['lost']} writes are lost")
