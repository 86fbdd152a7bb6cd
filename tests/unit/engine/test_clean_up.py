"""A user's tasks in `finally` and at the end of `with`, on a cluster whose host refuses connections."""

from contextlib import ExitStack, contextmanager

import pytest
from nornir.core.task import Result

import nornir_etcd
from nornir_etcd import RunInterrupted, load_workspace, runbook
from tests.mentions import Mentions
from tests.unreachable_fleet import write_fleet


@pytest.fixture
def nr(tmp_path):
    return load_workspace(write_fleet(tmp_path, [""]))


def fail(task):
    return Result(task.host, failed=True)


def interrupt(_task):
    nornir_etcd.interrupt()


def crash(_task):
    raise KeyError


def tidy(_task):
    return "tidied"


def in_finally(run, work):
    try:
        run.read(task=work)
    finally:
        run.read(task=tidy)


def in_a_helper(run, work):
    def helper():
        run.read(task=tidy)

    try:
        run.read(task=work)
    finally:
        helper()


def in_a_generator(run, work):
    @contextmanager
    def tidied():
        try:
            yield
        finally:
            run.read(task=tidy)

    with tidied():
        run.read(task=work)


def in_a_stack(run, work):
    with ExitStack() as stack:
        stack.callback(run.read, task=tidy)
        run.read(task=work)


def in_a_group(run, work):
    try:
        run.read(task=work)
    except* ValueError:
        pass
    finally:
        run.read(task=tidy)


def report_of(nr, steps):
    try:
        return runbook(steps)(nr)
    except RunInterrupted as interrupted:
        return interrupted.report


@pytest.mark.parametrize("work", [fail, crash, interrupt])
@pytest.mark.parametrize("form", [in_finally, in_a_group, in_a_helper, in_a_generator, in_a_stack])
def test_clean_up_runs_and_nothing_after_it(nr, form, work):
    def steps(run):
        form(run, work)
        run.read(task=tidy, name="later")

    assert [step.task_name for step in report_of(nr, steps).plan] == [work.__name__, "tidy"]


@pytest.mark.parametrize("work", [fail, interrupt])
def test_clean_up_is_recognised_without_its_source(nr, work):
    names = {"fail": work, "tidy": tidy}
    exec("def steps(run):\n try: run.read(task=fail)\n finally: run.read(task=tidy)", names)  # noqa: S102 - as `python -c`
    assert [step.task_name for step in report_of(nr, names["steps"]).plan] == [work.__name__, "tidy"]


def in_a_loop(run):
    while run.read(task=tidy) and len(run.hosts) > 1:
        pass


def in_a_handler(run):
    try:
        raise KeyError  # noqa: TRY301 - as users write it
    except KeyError:
        run.read(task=tidy)


def in_a_try(run):
    try:
        with ExitStack():
            all(run.read(task=tidy) for _ in range(1))
    finally:
        pass


@pytest.mark.parametrize("form", [in_a_loop, in_a_handler, in_a_try])
def test_other_code_is_no_clean_up(nr, form):
    def steps(run):
        run.read(task=interrupt)
        form(run)

    assert [step.task_name for step in report_of(nr, steps).plan] == ["interrupt"]


def test_failed_clean_up_ends_its_block_and_the_outer_one_still_runs(nr):
    def steps(run):
        try:
            try:
                run.read(task=fail)
            finally:
                run.read(task=crash)
                run.read(task=tidy, name="inner")
        finally:
            run.read(task=tidy, name="outer")

    assert [step.task_name for step in report_of(nr, steps).plan] == ["fail", "crash", "outer"]


@pytest.mark.parametrize(
    ("call", "name"),
    [
        (lambda run: run.command(nornir_etcd.deploy), "deploy"),
        (lambda run: run.plan(nornir_etcd.deploy), "run.plan"),
        (lambda run: list(run.one_at_a_time()), "one_at_a_time"),
    ],
)
def test_the_checks_run_as_clean_up_and_a_disturbance_is_refused(nr, call, name):
    def steps(run):
        try:
            run.read(task=fail)
        finally:
            run.verify()
            call(run)

    (cluster,) = report_of(nr, steps).clusters
    assert (cluster.refusals, bool(cluster.findings)) == ([], True)
    assert Mentions(f"{name} was refused") in cluster.notes
