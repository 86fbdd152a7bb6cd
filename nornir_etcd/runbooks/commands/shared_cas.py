"""Reads the CAs that a team shares, for the commands that may create or change a CA."""

from dataclasses import replace

from nornir_etcd.apply.certificates.shared import read_sharing
from nornir_etcd.engine.situation import Situation


def read_shared_cas(situation: Situation) -> Situation:
    """Add `Sharing` to the inputs if the workspace shares its CAs."""
    sharing = read_sharing(situation.nr, situation.cluster, situation.content)
    if sharing is None:
        return situation
    return replace(situation.with_inputs(sharing), notes=tuple(dict.fromkeys((*situation.notes, *sharing.skipped))))
