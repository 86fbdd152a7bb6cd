"""Maps the names of earlier releases to today's, so that programs written for those releases keep working.

The commits 927b9dc, 45a4f7b, aa3f642 and cbc0b46a (0.2.0) count as releases. Every public name that is renamed or
removed gets a row here; a renamed class may have an alias in its module. Help and documentation only use today's names.
`tests/unit/test_releases.py` compares the package with the lists of each release's public names.
"""

import sys
from collections.abc import Callable
from functools import wraps
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, Literal, TypeVar

MODULES = {
    "nornir_etcd.cluster": "nornir_etcd.model.cluster",
    "nornir_etcd.connect": "nornir_etcd.etcd_client",
    "nornir_etcd.connect.plugin": "nornir_etcd.etcd_client.plugin",  # The entry point of an editable install names it.
    "nornir_etcd.endpoints": "nornir_etcd.cli.endpoints",
    "nornir_etcd.events": "nornir_etcd.report.events",
    "nornir_etcd.observe.connect": "nornir_etcd.etcd_client.plugin",
    "nornir_etcd.options": "nornir_etcd.cli.earlier_scripts",
    "nornir_etcd.progress": "nornir_etcd.cli.earlier_scripts",
    "nornir_etcd.runbooks.inventory": "nornir_etcd.engine.inventory",
    "nornir_etcd.snapshots": "nornir_etcd.apply.data.database",
    "nornir_etcd.workflows": "nornir_etcd.runbooks",
}
TYPES: dict[str, dict[str, object]] = {
    "adoption.credentials": {"Credentials": "adoption.reading"},
    "adoption.found": {"Found": "adoption.members:ClusterMember"},
    "adoption.host": {"Host": "adoption.host_facts:HostFacts", "Process": "adoption.host_facts:EtcdProcess"},
    "apiserver": {"ApiServer": "model.apiserver", "Mount": "deployment.files.pod"},
    "backups.line": {
        "History": "model.lineage:BackupHistory",
        "Present": "model.lineage:CurrentData",
        "Start": "model.lineage:ClusterStartRecord",
    },
    "backups.manifest": {
        "BackedUpMember": "model.backup_manifest",
        "Backup": "model.backup_manifest",
        "BackupManifest": "model.backup_manifest",
        "Break": "model.backup_manifest:LineageBreak",
        "File": "model.backup_manifest",
        "KeyMark": "model.backup_manifest",
        "KeySample": "model.backup_manifest",
        "Line": "model.backup_manifest:LineageRecord",
        "Proof": "model.backup_manifest:RestoreTestResult",
    },
    "etcd.writes": {"KeyRange": "etcd.raft_log", "Kind": "etcd.raft_log:WriteKind", "Write": "etcd.raft_log"},
    "forms": {},
    "forms.base": {"Form": "deployment.modes.base:DeployMode", "FormFile": "deployment.modes.base:DefinitionFile"},
    "manifest": {"FirstStart": "model.definition"},
    "model.manifest": {"FirstStart": "model.definition"},
    "model.pod": {"Mount": "deployment.files.pod"},
    "observation": {
        **dict.fromkeys(("Alarm", "HashKv", "MemberInfo", "MemberList", "MemberStatus"), "etcd.answers"),
        **dict.fromkeys(("Metrics", "Probes", "Quantile"), "etcd.answers"),
        **dict.fromkeys(("ClusterObservation", "EndpointObservation", "HostObservation"), "model.observation"),
        **dict.fromkeys(("ApiServerState", "ClockOffset", "DataDirectory", "FileState"), "model.observation"),
        **dict.fromkeys(("Kubelet", "Listener", "Manifests", "Volume"), "model.observation"),
        **dict.fromkeys(("Maybe", "Unknown"), "unknown"),
        "Container": "deployment.runtimes.container",
        "Surroundings": "model.observation:HostDetails",
    },
    "plan.certs": {"Renewal": "plan.desired"},
    "plan.objects": {},
    "plan.objects.fate": {"ObjectState": "model.objects"},
    "run": {},
    "run.backup_ages": {"IdleStores": "engine.backup_ages:StorePool"},
    "run.command": {"Command": "engine.command", "Locks": "engine.command"},
    "run.context": {"RunContext": "engine.context"},
    "run.interruption": {"RunInterrupted": "engine.interruption"},
    "run.inventory": {"WholeInventory": "engine.inventory"},
    "run.member_log": {"MemberLog": "runbooks.commands.member_log"},
    "run.options": {
        "Confirmations": "engine.options",
        "FindingFilter": "engine.options",
        "Options": "engine.options:RunOptions",
    },
    "run.preflight": {"Preflight": "engine.preflight", "Readiness": "engine.preflight"},
    "run.safe_to_stop": {"StopAnswer": "runbooks.commands.safe_to_stop"},
    "run.situation": {"Situation": "engine.situation"},
    "run.tenants": {"ObservedMachine": "engine.colocated", "Tenant": "engine.colocated:ColocatedCluster"},
    "runtimes": {},
    "runtimes.base": {"Runtime": "deployment.runtimes.base"},
    "runtimes.container": {"Container": "deployment.runtimes.container"},
    "settings.model": {
        **dict.fromkeys(("ControllerPath", "Days", "Name", "NodePath", "Preset", "Seconds"), "settings.defaults"),
        "KeyType": "pki.keys",
        "Settings": "settings.defaults",
        "Signer": Literal["local", "cfssl"],
        "TlsVersion": Literal["TLS1.2", "TLS1.3"],
        "Via": Literal["direct", "ssh", "auto"],
    },
    "signers.content": {"Pair": "pki.store_content", "StoreContent": "pki.store_content"},
    "texts": {},
    "texts.pod": {"Mount": "deployment.files.pod"},
    "verify": {},
    "verify.evidence": {"Concern": "checks.facts", "Evidence": "checks.facts:ClusterFacts"},
    "verify.kinds": {
        **dict.fromkeys(("Check", "Checks", "OfCluster", "OfMember"), "checks.kinds"),
        **dict.fromkeys(("Only", "Source", "Sources", "Worst"), "checks.kinds"),
        "Found": "checks.kinds:Findings",
        "Options": "checks.kinds:KindOptions",
    },
    "workflows.apply": {"Pause": Callable[[str], bool]},
    "workflows.inventory": {"WholeInventory": "engine.inventory"},
}
"""The types in earlier public signatures, keyed by the module that had them and no longer exists.

A value is today's module, with `:NAME` if the type was renamed, or else the type itself. A module that still exists
needs no row: it imports the type, or has an alias. A removed package has an empty row, because Python imports a package
before its modules.
"""
KEYWORDS = {"wanted": "expected", "keep_former": None}
"""Earlier keyword arguments and their names today, for functions with `accepts_earlier_keywords`. An argument that maps
to None is ignored, because it no longer has an effect.
"""
VARIABLES = {"etcd_snapshot_dir": "etcd_backup_store", "etcd_snapshot_keep": "etcd_backup_keep_last"}
"""Earlier inventory variables and their names today. An earlier variable applies if today's is not set."""
_RUNBOOKS = (
    "certs",
    "certs_renew",
    "certs_rotate_ca",
    "certs_status",
    "deploy",
    "members_apply",
    "members_plan",
    "members_status",
    "upgrade",
    "verify",
)
OPTIONS = dict.fromkeys(_RUNBOOKS, ("dry_run", "accept_downtime", "ask_ca_passphrase"))
"""Earlier options that a command still accepts but hides from its help, keyed by the name of its runbook."""
RESERVED_CODES = """
    backup.age backup.proven ca.expiring ca.rotation ca.shared ca.unequal cert.chain cert.controller cert.expiring
    cert.exposed cert.placed cert.sans cert.served.client cert.served.peer cert.shared cert.usages client.unreachable
    cluster.alarm cluster.hash cluster.leader cluster.quorum cluster.size cluster.storage_version cluster.term
    container.down container.image container.restarts container.second file.mode flags.unequal host.clock host.kubelet
    host.leftovers host.ports host.space host.unreachable image.digest manifest.drift manifests.leftover
    member.client_urls member.data member.db.fragmentation member.db.size member.disk.commit member.disk.fsync
    member.elections member.errors member.lag member.learner member.missing member.probes member.round_trip member.slow
    member.unexpected member.unhealthy member.unlisted member.unstarted member.version peer.mesh peer.unreachable
    preflight.clock preflight.image preflight.kubelet preflight.manifests preflight.peer preflight.port
    preflight.runtime preflight.space preflight.tools preflight.writable version.bad version.floor version.skew
    waiver.expired
"""
"""The codes that users' checks cannot have: the built-in codes of 45a4f7b, the first release with users' checks.

This list never grows. A user's check may have had a newer code before this package used it, so in that case both checks
run.
"""

_Function = TypeVar("_Function", bound=Callable[..., Any])


class _Module(ModuleType):
    """A module under its earlier name. Today's module is loaded on first use."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # Python looks for attributes such as __path__ during an import.
            raise AttributeError(name)
        return getattr(import_module(MODULES[self.__name__]), name)


class _Types(ModuleType):
    """A module that no longer exists, with the types that it had. Each is loaded on first use."""

    def __getattr__(self, name: str) -> Any:
        today = TYPES[self.__name__.removeprefix("nornir_etcd.")].get(name)
        if today is None:
            raise AttributeError(f"module {self.__name__!r} has no attribute {name!r}")
        if not isinstance(today, str):
            return today
        module, _, new_name = today.partition(":")
        return getattr(import_module(f"nornir_etcd.{module}"), new_name or name)


class _Importer:
    """Lets `import` find the earlier modules. It is a finder and a loader in the sense of `importlib`."""

    def find_spec(self, name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        package, _, inner_name = name.partition(".")
        if name in MODULES or (package == "nornir_etcd" and inner_name in TYPES):
            return ModuleSpec(name, self, is_package=True)  # type: ignore[arg-type]  # The stubs ask for a subclass.
        return None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _Module(spec.name) if spec.name in MODULES else _Types(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        """Do nothing, because an earlier module looks up each name when it is used."""


def add_modules() -> None:
    """Make the earlier modules importable."""
    # The importer comes first. Otherwise, a folder in which only `__pycache__` is left would pass for the package.
    sys.meta_path.insert(0, _Importer())
    # Importing a module sets an attribute of its package, but `nornir_etcd.verify` must remain the runbook.
    import_module("nornir_etcd.verify")
    vars(sys.modules["nornir_etcd"]).pop("verify", None)


def accepts_earlier_keywords(function: _Function) -> _Function:
    """Decorate a function so that it also accepts the earlier keyword arguments in `KEYWORDS`."""

    @wraps(function)
    def call(*args: Any, **keywords: Any) -> Any:
        for earlier in KEYWORDS.keys() & keywords.keys():
            value = keywords.pop(earlier)
            if today := KEYWORDS[earlier]:
                keywords[today] = value
        return function(*args, **keywords)

    return call  # type: ignore[return-value]  # it also takes everything that the function takes
