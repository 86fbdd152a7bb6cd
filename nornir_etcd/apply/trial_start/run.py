"""Runs trial starts on hosts."""

import re
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.apply.temporary_etcd.supervise import supervision_script
from nornir_etcd.apply.trial_start import pod, service
from nornir_etcd.apply.trial_start.alone import trial_invocation
from nornir_etcd.apply.trial_start.result import parse_result
from nornir_etcd.deployment.runtimes.base import TRIAL_PREFIX
from nornir_etcd.model.selinux import denial_fault
from nornir_etcd.observe.containers import read_denials
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.start.differences import LISTEN_FLAGS, can_listen_at
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.plan.start.verdict import BrokenTrial, TrialResult
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts

FRESH_SECONDS = 3.0
"""Maximum age of the gate's observation after trial starts. If they take longer, the cluster is observed again."""
SPARE_SECONDS = 60
"""Extra time, beyond etcd_health_timeout, to prepare a trial start and to clean up after it."""

# etcd loads its server certificate just before it logs this line (server/embed/serve.go). 3.4 logs "requests on".
_SERVES_TLS = "serving client (traffic securely|requests on)"
_SERVES = "serving (insecure )?client (traffic|requests on)"


def try_starts(nr: Nornir, starts: Sequence[NextStart]) -> dict[str, Maybe[TrialResult]]:
    """Run a trial start for each of these members in parallel, and return the results by host. No member is stopped."""
    if not starts:
        return {}
    by_host = {start.member.name: start for start in starts}
    # The closure keeps the definitions out of the task's arguments, which Nornir logs.

    def try_start(task: Task) -> Maybe[TrialResult]:
        return _try_start(task, by_host[task.host.name])

    return run_on_hosts(nr, try_start, _interrupted, by_host)


def _interrupted(host: str, error: Unknown) -> BrokenTrial:
    return BrokenTrial(error.reason.replace(f"{host}: ", ""))


def _try_start(task: Task, start: NextStart) -> Maybe[TrialResult]:
    try:
        script = _trial_script(start)
    except ValueError as error:
        return Unknown(str(error))
    deadline = start.member.settings.etcd_health_timeout + SPARE_SECONDS
    completed = run_script(
        task.host, task.nornir.config, script, deadline=deadline, check=False, purpose="try etcd's start"
    )
    return _with_denial(task, start, parse_result(start, completed))


def _trial_script(start: NextStart) -> str:
    """Return the script of a trial start. Raise ValueError with a one-line reason if no trial is possible."""
    deploy_mode = start.member.deploy_mode
    if not deploy_mode.can_start:
        raise ValueError(start.member.hidden_by)
    if isinstance(start.invocation, Unknown) or not (deploy_mode.is_run_by_kubelet or start.binary):
        raise ValueError(
            str(start.parsed_invocation)
            if isinstance(start.parsed_invocation, ValueError)
            else "etcd runs in a container"
        )
    scratch, build_script = (
        (pod.SCRATCH, pod.pod_script) if deploy_mode.is_run_by_kubelet else (service.SCRATCH, service.service_script)
    )
    trial = trial_invocation(start.invocation, scratch, partial(can_listen_at, start), pod.private_logs(start))
    name = f"{TRIAL_PREFIX}{secrets.token_hex(4)}"
    folder = f"/run/{name}"
    watch = load_scripts(
        "apply/trial_start/trial.sh",
        ready=_SERVES_TLS if "https:" in trial.flags().get("listen-client-urls", "") else _SERVES,
        seconds=start.member.settings.etcd_health_timeout,
        new_ports=" ".join(_listen_ports(start.flags) - _listen_ports(start.running_flags or start.flags)),
    )
    supervision = supervision_script(folder, deploy_mode.runtime.kill(name))
    return "\n".join([build_script(start, trial, name, folder), supervision, watch, "try_start"])


def _listen_ports(flags: Mapping[str, str]) -> set[str]:
    return set(re.findall(r":([1-9]\d{0,4})/?,", "".join(f"{flags.get(flag, '')}," for flag in LISTEN_FLAGS)))


def _with_denial(task: Task, start: NextStart, trial: Maybe[TrialResult]) -> Maybe[TrialResult]:
    """Add what SELinux has denied to a trial that has failed or broken."""
    member = start.member
    has_passed = isinstance(trial, TrialResult) and not trial.failure
    if has_passed or not member.host.has_selinux:
        return trial
    denial = denial_fault(read_denials(task.host, task.nornir.config, member), member.host.clock, member.paths)
    if denial is None:
        return trial
    if isinstance(trial, TrialResult):
        return TrialResult(f"{trial.failure}; {denial.problem}")
    return replace(trial, reason=f"{trial.reason}; {denial.problem}")
