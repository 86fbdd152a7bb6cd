"""Runs trial starts on hosts, and reads their results."""

import re
import secrets
from collections.abc import Mapping, Sequence
from functools import partial

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.apply.temporary_etcd.supervise import supervision_script
from nornir_etcd.apply.trial_start import pod, service
from nornir_etcd.apply.trial_start.alone import trial_invocation
from nornir_etcd.deployment.runtimes.base import TRIAL_PREFIX
from nornir_etcd.etcd.log import exit_reason, quoted_message
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.start.differences import LISTEN_FLAGS, can_listen_at
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.plan.start.verdict import TrialResult
from nornir_etcd.ssh.result import CompletedScript, last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts

FRESH_SECONDS = 3.0
"""Maximum age of the gate's observation after trial starts. If they take longer, the cluster is observed again."""
SPARE_SECONDS = 60
"""Extra time, beyond etcd_health_timeout, to prepare a trial start and to clean up after it."""
# trial.sh exits with these codes if etcd has exited, or if the member would fail in another way.
EXIT_ETCD_EXITED = 3
EXIT_WOULD_FAIL = 5

# etcd loads its server certificate just before it logs this line (server/embed/serve.go). 3.4 logs "requests on".
_SERVES_TLS = "serving client (traffic securely|requests on)"
_SERVES = "serving (insecure )?client (traffic|requests on)"
_RELEASE = r'(?:"etcd-version":"|etcd Version: )([\w.+-]{1,40})'
_BAD_FLAGS_IN_3_4 = r"error verifying flags, (.*?)(?:\. See 'etcd --help'\.)?$"
_RUNTIME_ERRORS = r"ctr: |docker: |Unable to find image|Incorrect Usage|unknown flag: |trial: .*not found$"
_SANDBOX_ERRORS = r"no space left on device|cannot allocate memory|read-only file system"


def try_starts(nr: Nornir, starts: Sequence[NextStart]) -> dict[str, Maybe[TrialResult]]:
    """Run a trial start for each of these members in parallel, and return the results by host. No member is stopped."""
    if not starts:
        return {}
    by_host = {start.member.name: start for start in starts}
    # The closure keeps the definitions out of the task's arguments, which Nornir logs.
    return run_on_hosts(nr, lambda task: _try_start(task, by_host[task.host.name]), hosts=by_host)


def _try_start(task: Task, start: NextStart) -> Maybe[TrialResult]:
    try:
        script = _trial_script(start)
    except ValueError as error:
        return Unknown(str(error))
    deadline = start.member.settings.etcd_health_timeout + SPARE_SECONDS
    completed = run_script(
        task.host, task.nornir.config, script, deadline=deadline, check=False, purpose="try etcd's start"
    )
    return _parse_result(start, completed)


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
    trial = trial_invocation(start.invocation, scratch, partial(can_listen_at, start))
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


def _parse_result(start: NextStart, completed: CompletedScript) -> Maybe[TrialResult]:
    log = completed.stdout.decode(errors="replace")
    reason = re.sub(rf"{TRIAL_PREFIX}\w+\.service(?:: | - )?|Trial start of etcd ?", "", last_lines(completed.stderr))
    if not completed.exit_status:
        release = re.search(_RELEASE, log)
        return TrialResult(release=release[1] if release else "")
    if completed.exit_status == EXIT_WOULD_FAIL:
        return TrialResult(reason)
    if completed.exit_status != EXIT_ETCD_EXITED:
        return Unknown(reason or "its script was killed")
    return _diagnose_exit(start, [line for line in log.splitlines() if line])


def _diagnose_exit(start: NextStart, lines: Sequence[str]) -> Maybe[TrialResult]:
    """Return a failed trial with the reason from etcd's log; Unknown if the trial's own setup may be the cause."""
    is_service = not start.member.deploy_mode.is_run_by_kubelet
    output = [line for line in lines if not line.startswith(("trial: began", "trial: exit status"))]
    if is_service and "trial: began" not in lines:
        return Unknown(quoted_message(output[0]) if output else "systemd did not start its unit")
    if error := next((line for line in output if re.match(_RUNTIME_ERRORS, line)), ""):
        no_program = re.search("exec: .*", error)
        return TrialResult(quoted_message(no_program[0])) if no_program else Unknown(quoted_message(error))
    status = next((line.rpartition(" ")[2] for line in lines if line.startswith("trial: exit status")), "")
    bad_flags = re.search(_BAD_FLAGS_IN_3_4, "\n".join(output), re.MULTILINE)
    reason = exit_reason(output) or (bad_flags[1] if bad_flags else "")
    if status in {"", "137", "143"} or re.search(_SANDBOX_ERRORS, reason):  # These exit codes mean SIGKILL and SIGTERM.
        if is_service and service.memory_limit(start):
            return TrialResult("it was killed under the memory limit of its unit")
        return Unknown(reason or "it was killed")
    reason = reason or (output[-1] if output else f"it exited with status {status}, without output")
    return TrialResult(quoted_message(reason))
