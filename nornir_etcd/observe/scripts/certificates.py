"""Extends the survey script, so that it finds certificates that no setting lists by their file names."""

from dataclasses import replace

from nornir_etcd.model.kubespray import certificate_patterns, host_of
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.paths import key_beside
from nornir_etcd.observe.scripts.answer import split, unpack_output
from nornir_etcd.observe.scripts.survey import Survey


def searching_script(survey: Survey) -> str:
    """Return the survey script with glob patterns for certificates among its paths, for the host's shell to expand."""
    paths = survey.paths
    if patterns := certificate_patterns(paths.certificate):
        listed = [path for path in paths.client_certificates if not host_of(path, paths.certificate)]
        paths = paths._replace(client_certificates=(*listed, *patterns))
    return survey._replace(paths=paths).script()


def parse_search(survey: Survey, host: str, stdout: bytes, times: tuple[float, float] | None = None) -> HostObservation:
    """Parse the output of `searching_script`. A certificate only counts as found if its key is beside it."""
    served = survey.paths.certificate
    if not certificate_patterns(served):
        return survey.parse(host, stdout, times)
    texts = [name.removeprefix("text:") for name in split(unpack_output(stdout), survey.token)]
    matches = sorted(path for path in texts if host_of(path, served))
    observation = survey._replace(paths=survey.paths.with_certificates(matches)).parse(host, stdout, times)
    return replace(observation, certificates=tuple(path for path in matches if observation.has(key_beside(path))))
