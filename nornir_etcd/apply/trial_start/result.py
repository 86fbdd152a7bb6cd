"""Reads the result of a trial start from the output of its script."""

import re
from collections.abc import Sequence

from nornir_etcd.apply.trial_start import pod
from nornir_etcd.deployment.runtimes.base import TRIAL_PREFIX
from nornir_etcd.etcd.log import exit_reason, quoted_message, quoted_runtime_error
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.plan.start.service import memory_limit
from nornir_etcd.plan.start.verdict import BrokenTrial, TrialResult
from nornir_etcd.ssh.result import CompletedScript, last_lines
from nornir_etcd.unknown import Maybe, Unknown

# trial.sh exits with these codes if etcd has exited, if the member would fail in another way, or if the host cannot
# show the start.
EXIT_ETCD_EXITED = 3
EXIT_WOULD_FAIL = 5
EXIT_IMPOSSIBLE = 6

_RELEASE = r'(?:"etcd-version":"|etcd Version: )([\w.+-]{1,40})'
_BAD_FLAGS_IN_3_4 = r"error verifying flags, (.*?)(?:\. See 'etcd --help'\.)?$"
_RUNTIME_ERRORS = r"ctr: |docker: |Unable to find image"
_HOST_LIMITS = (
    r"Incorrect Usage|unknown flag: |Unknown assignment|systemd cannot isolate|.*: (ctr|docker): (command )?not found$"
)
"""The lines that show a host on which no trial can ever run: a tool is missing or too old, or it has no namespaces."""
_EXHAUSTED = r"no space left on device|cannot allocate memory"


def parse_result(start: NextStart, completed: CompletedScript) -> Maybe[TrialResult]:
    """Return the result of trial.sh: `Unknown` if no trial is possible, and `BrokenTrial` if it has broken."""
    log = completed.stdout.decode(errors="replace")
    reason = re.sub(rf"{TRIAL_PREFIX}\w+\.service(?:: | - )?|Trial start of etcd ?", "", last_lines(completed.stderr))
    if not completed.exit_status:
        release = re.search(_RELEASE, log)
        return TrialResult(release=release[1] if release else "")
    if completed.exit_status == EXIT_WOULD_FAIL:
        return TrialResult(reason)
    if completed.exit_status == EXIT_IMPOSSIBLE:
        return Unknown(reason)
    if completed.exit_status != EXIT_ETCD_EXITED:
        return BrokenTrial(reason or "its script was killed")
    return _diagnose_exit(start, [line for line in log.splitlines() if line])


def _diagnose_exit(start: NextStart, lines: Sequence[str]) -> Maybe[TrialResult]:
    """Return a failed trial with the reason from etcd's log, unless the host or the trial's own setup is the cause."""
    is_service = not start.member.deploy_mode.is_run_by_kubelet
    output = [line for line in lines if not line.startswith(("trial: began", "trial: exit status"))]
    if limit := next((line for line in output if re.match(_HOST_LIMITS, line)), ""):
        return Unknown(quoted_message(limit))
    if is_service and "trial: began" not in lines:
        return BrokenTrial(quoted_message(output[0]) if output else "systemd did not start its unit")
    if error := next((line for line in output if re.match(_RUNTIME_ERRORS, line)), ""):
        no_program = re.search("exec: .*", error)
        return TrialResult(quoted_message(no_program[0])) if no_program else BrokenTrial(quoted_runtime_error(error))
    status = next((line.rpartition(" ")[2] for line in lines if line.startswith("trial: exit status")), "")
    return _diagnose_etcd(start, output, status)


def _diagnose_etcd(start: NextStart, output: Sequence[str], status: str) -> Maybe[TrialResult]:
    bad_flags = re.search(_BAD_FLAGS_IN_3_4, "\n".join(output), re.MULTILINE)
    reason = exit_reason(output) or (bad_flags[1] if bad_flags else "")
    if status in {"", "137", "143"} or re.search(_EXHAUSTED, reason):  # These exit codes mean SIGKILL and SIGTERM.
        if not start.member.deploy_mode.is_run_by_kubelet and memory_limit(start.definition):
            return TrialResult("it was killed under the memory limit of its unit")
        return BrokenTrial(reason or "it was killed")
    if "read-only file system" in reason and not any(log in reason for log in pod.private_logs(start)):
        return Unknown(reason)  # The member may write where a trial must not.
    reason = reason or (output[-1] if output else f"it exited with status {status}, without output")
    return TrialResult(quoted_message(reason))
