"""Draws what has happened to each member's data, and follows the advice that the program prints to its end.

The operator only does what the advice says: it runs the command in it, with the confirmation that the command asks
for, or starts a host or a member. If it has to choose a member, it knows which one has the right data. `Operator` is
all that it needs of the hosts, so that the same draws also run on lab hosts.
"""

import random
import re
import shlex
from typing import NamedTuple

STATES = ("whole", "whole", "whole", "stopped", "absent", "damaged", "divergent", "unknown")
"""What a draw gives a member. A stopped member's data is whole; the host of one with unknown data is switched off."""
DAMAGE = ("database", "pages", "log", "empty log")
MAX_ROUNDS = 10


class Mixture(NamedTuple):
    """One draw.

    Attributes:
        states: one of `STATES` for each member.
        damage: the part that is damaged, for each member that may need one.
        flaws: the wrong value of each member that may need one. Members with the same number have the same data.
        is_known: whether `nightly` has run after the values changed, and before the rest happened.
        is_gone: whether the hosts that are off come back with empty disks.
        has_power_cut: whether all members are restarted at the end, in the order `boots`.
        is_large: whether only snapshots can compare the members' data.
    """

    mode: str
    states: tuple[str, ...]
    damage: tuple[str, ...]
    flaws: tuple[int, ...]
    boots: tuple[int, ...]
    is_known: bool
    is_gone: bool
    has_power_cut: bool
    is_large: bool

    def numbers(self, *states):
        """Return the indexes of the members in these states."""
        return [index for index, state in enumerate(self.states) if state in states]

    @property
    def has_right_data(self):
        """Whether a member is left with whole data."""
        return bool(self.numbers("whole", "stopped") or (self.numbers("unknown") and not self.is_gone))


def draw(seed, sizes=(1, 3, 3, 5)):
    """Return the mixture of a seed.

    Two kinds of wrong data are not drawn, because no program can find them: that of a majority, and that of a member
    whose data is never beside the right data.
    """
    chance = random.Random(seed)  # noqa: S311 - the draws must be repeatable
    size = chance.choice(sizes)
    states = chance.choices(STATES, k=size)
    shared = [index for index, state in enumerate(states) if state == "divergent"][: size // 2]
    flaws = [1 if index in shared and chance.random() < 0.5 else index + 2 for index in range(size)]
    mixture = Mixture(
        chance.choice(("manifest", "systemd")),
        tuple(states),
        tuple(chance.choices(DAMAGE, k=size)),
        tuple(flaws),
        tuple(chance.sample(range(size), size)),
        *(chance.random() < share for share in (0.6, 0.5, 0.3, 0.5)),
    )
    if size == 1 and states == ["divergent"]:
        return mixture._replace(states=("whole",))
    return mixture._replace(is_known=mixture.is_known or not mixture.has_right_data)


class Operator:
    """Somebody who follows the advice. A subclass has the cluster.

    Attributes:
        names: the members' hosts.
        knows_difference: whether the program has had a chance to compare the members' data.
        told: each piece of advice that was followed.
    """

    def __init__(self, mixture, names, cluster):
        self.mixture = mixture
        self.names = names
        self.cluster = cluster
        self.told = []
        self.knows_difference = mixture.is_known or not mixture.is_large

    def run(self, *words):
        """Run a command, and return the cluster's part of its report."""
        raise NotImplementedError

    def start_host(self, name):
        raise NotImplementedError

    def start_member(self, name):
        raise NotImplementedError

    def has_right_data(self, name):
        raise NotImplementedError

    def follow_advice(self):
        """Verify and do what the first problem says, until none is left."""
        for _ in range(MAX_ROUNDS):
            remedy = self._first_remedy("verify") or self._first_remedy("verify", "--check", "cluster.hash")
            if not remedy:
                return
            self.told.append(remedy)
            self._follow(remedy)
        raise AssertionError(f"the advice does not end: {self.told}")

    def _first_remedy(self, *command):
        findings = self.run(*command)["findings"]
        problems = [one for one in findings if one["severity"] in {"critical", "unknown"} and not one.get("cause")]
        worst = min(problems, key=lambda finding: finding["severity"], default=None)
        return worst and f"{worst['subject']}: {worst['code']}: {worst['message']} -> {worst['remedy']}"

    def _follow(self, advice):
        subject, code, _ = advice.split(": ", 2)
        remedy = advice.partition(" -> ")[2]
        commands = re.findall(r"`nornir-etcd ([^`]+)`", remedy)
        by_hand = re.search(r"\bstart (etcd on )?((?:\w+-\d(?:, )?)+)", remedy) or re.search(
            r"(on )(\w+-\d), run", remedy
        )
        if code == "host.unreachable":
            self.start_host(subject)
        elif by_hand:
            for name in by_hand[2].split(", "):
                (self.start_member if by_hand[1] else self.start_host)(name)
        else:
            assert commands, f"no command in the advice: {self.told}"
            self._type(commands[-1] if "--file" in commands[0] else commands[0], remedy)

    def _type(self, command, remedy):
        if "HOST" in command:
            choices = re.search(r"which of (.+?) has", remedy)[1].split(", ")
            command = command.replace("HOST", max(choices, key=self.has_right_data))
        words = shlex.split(command)
        if words[0] in {"recover", "restore"}:
            words += ["--confirm", self.cluster]
        report = self.run(*words)
        refusals = report.get("refused") or []
        if words[0] == "restore" and refusals and refusals[0]["code"] == "restore.choice":
            # It shows the backups to choose from, and the last one has no mark.
            report = self.run(*words, *re.match(r"(--backup) (\w+)", refusals[-1]["problem"]).groups())
        if refusals and refusals[0]["code"] == "data.divergent" and not self.knows_difference:
            # `verify` does not download large databases. The repair has compared them, and prints what follows.
            self.knows_difference = True
            self._follow(f"{self.cluster}: data.divergent: {refusals[0]['problem']} -> {refusals[0]['remedy']}")
            return
        assert not report.get("refused"), f"`{command}` is refused: {report['refused']} after {self.told}"
        self.told.append(f"{command}: {report['outcome']} {report.get('error') or ''}")
