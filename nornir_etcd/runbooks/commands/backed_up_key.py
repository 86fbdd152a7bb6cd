"""Gets the key of etcd's CA from a backup, for the commands that sign in a copy of the workspace without it."""

from dataclasses import replace

from nornir_etcd.engine.situation import Situation
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.sharing import import_first
from nornir_etcd.plan.data.saved_cas import SavedCas, may_take_keys
from nornir_etcd.plan.key_sources import MISSING_KEY_CODES, ca_without_key
from nornir_etcd.plan.renewal import plan_renewal
from nornir_etcd.runbooks.commands.key_search import KeySearch

_SIGNING = {Action.ISSUE_CLIENT, Action.ISSUE_CERTIFICATE, Action.ISSUE_APISERVER, Action.RENEW_CA}


def read_key_if_renewing(situation: Situation) -> Situation:
    """Like `read_backed_up_key`, but only if a certificate needs a signature. Until then, a clone stores no key."""
    if ca_without_key(situation.state, situation.content) is None:
        return situation
    planned = import_first(plan_renewal, situation.desired, situation.state, situation.content)
    is_refused = any(refusal.code in MISSING_KEY_CODES for refusal in planned.refusals)
    signs = any(step.action in _SIGNING for step in planned.steps)
    return read_backed_up_key(situation) if is_refused or signs else situation


def read_backed_up_key(situation: Situation) -> Situation:
    """Add `SavedCas` to the inputs if the controller lacks the CA's key, and can decrypt a backup that has it."""
    state = situation.state
    ca = ca_without_key(state, situation.content)
    if ca is None or situation.desired.find(SavedCas) is not None or not may_take_keys(state):
        return situation
    search = KeySearch(situation)
    saved = search.find_cas(situation.content, [ca])
    if saved and ca_without_key(state, saved.content) is None:
        return situation.with_inputs(saved)
    return replace(situation, notes=tuple(dict.fromkeys((*situation.notes, *search.problems[:1]))))
