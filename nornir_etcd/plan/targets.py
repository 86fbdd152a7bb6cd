"""Describes what a step aims at, where its action, host and diff do not show that.

`--plan` compares these texts. So they must be the same for every copy of the workspace and at every time, unless the
result of the step would differ. A step's reason cannot serve: it has ages, sizes and the controller's paths.
"""

import hashlib
from dataclasses import replace

from nornir_etcd.model.cluster import Member
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.issue import leaf_request
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.undelete.planner import ChosenObjects
from nornir_etcd.settings.load import CONTROLLER_PATHS

_DIGEST_CHARACTERS = 12


def with_targets(planned: Plan, desired: DesiredState) -> Plan:
    """Return the plan with the target of each step.

    If steps are only planned later, the settings decide what they are. So each target then has a digest of these.
    """
    later = f"then settings {_settings_digest(desired)}" if planned.again and planned.steps else ""
    members = {member.name: member for member in desired.cluster.hosts}

    def with_target(step: Step) -> Step:
        parts = (*_aims(step, members.get(step.host, desired.cluster.members[0]), desired), later)
        return replace(step, target=", ".join(filter(None, parts)))

    return planned._replace(waves=tuple(tuple(map(with_target, wave)) for wave in planned.waves))


def _aims(step: Step, member: Member, desired: DesiredState) -> list[str]:
    settings = member.settings
    action = step.action
    aims = [f"member {hexadecimal(step.member_id)}" if step.member_id else "", step.peer_url]
    if action.touches == "manifest":
        definition = "" if step.diff else desired.definitions.get(step.host, "")
        aims += [settings.etcd_image, definition and f"{member.deploy_mode.noun} {_digest(definition)}"]
    elif action is Action.ISSUE_CERTIFICATE:
        request = leaf_request(member)
        aims += [" ".join((*request.dns_names, *request.ip_addresses)), f"{request.days} days", request.key_type]
    elif action is Action.ISSUE_APISERVER:
        aims += [f"{settings.etcd_cert_days} days", settings.etcd_key_type]
    elif action in {Action.MAKE_CA, Action.MAKE_ETCD_CA, Action.ADD_CA}:
        aims += [settings.etcd_ca or "", f"{settings.etcd_ca_days} days", settings.etcd_key_type]
    elif action is Action.CLEAR_MEMBER and desired.get(Removal, default=Removal()).purge:
        aims.append("its data is deleted")
    elif action is Action.REPLACE_DATA and (source := desired.find(Restoration)):
        aims.append(f"backup {source.manifest.backup.id}" if source.manifest else source.sha256 or source.name)
    elif action in {Action.CREATE_OBJECTS, Action.WRITE_OBJECTS}:
        items = [item for item in desired.get(ChosenObjects).items if item.state == "planned"]
        aims.append(f"objects {_digest(sorted((item.id, repr(item.body)) for item in items))}")
    return aims


def _settings_digest(desired: DesiredState) -> str:
    settings = [member.settings.model_dump(exclude=set(CONTROLLER_PATHS)) for member in desired.cluster.hosts]
    return _digest((settings, sorted(desired.definitions.items())))


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:_DIGEST_CHARACTERS]
