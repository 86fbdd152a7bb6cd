"""The actions for CAs and certificates."""

from datetime import UTC, datetime
from functools import partial

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.certificates import expired_ca, issue, shared
from nornir_etcd.apply.certificates.place import place_files
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.lost_key import LostKey
from nornir_etcd.plan.certificates.sharing import Sharing
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.signers.replacement import replace_cas
from nornir_etcd.signers.store import store_of

_creates_first_ca = partial(
    carries_out,
    proof="the CA is read again and matches its key",
    undo="remove the CA from the controller's folder before it is used",
)


@_creates_first_ca(Action.MAKE_CA, needs="the controller's folder and every host are without a CA")
def _make_ca(work: StepWork) -> None:
    """Create the CA of a cluster that has none."""
    issue.make_ca(work.cluster)


@_creates_first_ca(Action.MAKE_ETCD_CA, needs="etcd has no certificates and no data yet")
def _make_etcd_ca(work: StepWork) -> None:
    """Create a CA for etcd alone, in a cluster that has none."""
    issue.make_etcd_ca(work.cluster)


@carries_out(
    Action.ADD_CA,
    needs="every member answers and runs with the CA that is there",
    proof="the new CA is read again and matches its key",
    undo="take the new CA out of trust.json, and run `nornir-etcd deploy`",
)
def _add_ca(work: StepWork) -> None:
    """Begin a CA rotation: also trust a new CA, which belongs to etcd alone."""
    issue.make_etcd_ca(work.cluster, is_rotation=True)


@carries_out(
    Action.FETCH_CAS,
    needs="the controller lacks the CAs that the hosts trust, and you have confirmed that no copy has their keys",
    proof="the CAs are read again when the next steps are planned",
    undo="move the files back from the folder former-TIME in the controller's folder, if there is one",
)
def _fetch_cas(work: StepWork) -> None:
    """Put the certificates of the hosts' CAs into the controller's folder, so that a rotation can begin from them."""
    store = store_of(work.cluster)
    note = replace_cas(store.directory, store.ca_files(work.desired.get(LostKey).cas))
    work.outcome.notes = (note,) if note else ()


@carries_out(
    Action.SWITCH_SIGNER,
    needs="every member answers and runs with both CAs; every client trusts both",
    proof="the folder names the CA that signs",
    undo="until a host has a certificate of the new CA, name the former CA as the one that signs in trust.json",
)
def _switch_signer(work: StepWork) -> None:
    """Continue a CA rotation: sign all further certificates with the new CA."""
    store_of(work.cluster).switch_signer(now=datetime.now(tz=UTC))


@carries_out(
    Action.RETIRE_CA,
    needs="every member serves a certificate of the new CA; every client has one",
    proof="the folder names the CAs that are trusted",
    undo="until a host has dropped the former CA, name both CAs as trusted in trust.json",
)
def _retire_ca(work: StepWork) -> None:
    """End a CA rotation: the old CA is no longer trusted. Its files stay."""
    store_of(work.cluster).retire_previous_ca()


@carries_out(
    Action.RENEW_CA,
    needs="the CA has expired; it is self-signed and its key is available, or a host has a newer certificate of it",
    proof="the CA is read again, and is valid",
    undo="none needed: the certificates that it has signed stay valid; its former file is kept beside it",
)
def _renew_ca(work: StepWork) -> None:
    """Give an expired CA a new certificate with the same name and key, in the controller's folder."""
    expired_ca.renew_ca(work.cluster, work.observation)


@carries_out(
    Action.IMPORT_CAS,
    needs="the team's shared file has newer CAs than the controller, and this machine can decrypt their keys",
    proof="the CAs are read again when the next steps are planned",
    undo="move the files back from the folder former-TIME in the controller's folder",
)
def _import_cas(work: StepWork) -> None:
    """Put the CAs of the team's shared file into the controller's folder."""
    note = shared.import_cas(work.cluster, work.desired.get(Sharing))
    work.outcome.notes = (note,) if note else ()


@carries_out(
    Action.EXPORT_CAS,
    needs="the controller has the newest CAs",
    proof="the file is written whole",
    undo="restore the file from Git",
)
def _export_cas(work: StepWork) -> None:
    """Write the controller's CAs into the team's shared file, with their keys encrypted for backup.pub."""
    sharing = work.desired.get(Sharing)
    shared.export_cas(work.cluster, sharing)
    work.outcome.notes = (f"commit {sharing.path}, and push it",)


@carries_out(
    Action.RESTART_MEMBER,
    needs="the member rejects new connections, because it still runs with a CA file that was replaced",
    proof="a new etcd runs, and the member answers a linearizable read",
    undo="none needed: its files do not change",
)
def _restart_member(task: Task, work: StepWork) -> Result:
    """Restart the member, so that it reads its CA files again."""
    return expired_ca.restart_member(task, work.cluster, work.observation)


@carries_out(
    Action.RESTART_APISERVER,
    needs="the API server still runs with a CA for etcd that has expired",
    proof="a new container runs, and reports that it is ready, if it can be asked",
    undo="none needed: its files do not change",
)
def _restart_apiserver(task: Task, work: StepWork) -> Result:
    """Restart the host's API server, so that it reads etcd's CA again."""
    return expired_ca.restart_apiserver(task, work.cluster)


_issues = partial(
    carries_out,
    needs="the CA and its key are available",
    proof="the certificate is read again, matches its key and is signed by the CA",
    undo="none needed: nothing is served until it is placed on a host",
)


@_issues(Action.ISSUE_CLIENT)
def _issue_client(work: StepWork) -> None:
    """Issue the controller's client certificate."""
    issue.make_client_certificate(work.cluster)


@_issues(Action.ISSUE_CERTIFICATE)
def _issue_certificate(task: Task, work: StepWork) -> Result:
    """Issue the certificates of the host's member."""
    renewal = work.desired.get(Renewal, default=Renewal())
    return issue.issue_certificate(task, work.cluster, work.observation, renewal=renewal)


@_issues(Action.ISSUE_APISERVER)
def _issue_apiserver(task: Task, work: StepWork) -> Result:
    """Issue the client certificate of the host's API server."""
    return issue.issue_apiserver(
        task, work.cluster, work.observation, renewal=work.desired.get(Renewal, default=Renewal())
    )


_places_files = partial(
    carries_out,
    needs="the host has no other CA",
    proof="the files are read again and are those of the controller's folder; a member that runs serves them",
    undo="renew the certificate again; etcd reads leaf files at every handshake",
)


@_places_files(Action.PLACE_FILES)
def place_member_files(task: Task, work: StepWork, *, first_start: bool = False) -> Result:
    """Copy certificates to the host, to the paths of the tool that built the cluster."""
    return place_files(task, work.cluster, work.observation, first_start=first_start)


@_places_files(Action.PREPARE_MEMBER)
def prepare_member(task: Task, work: StepWork) -> Result:
    """Copy certificates to the host, and create the data directory for a first start."""
    return place_member_files(task, work, first_start=True)
