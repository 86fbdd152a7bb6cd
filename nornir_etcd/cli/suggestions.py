"""Suggests commands for the words of etcdctl, kubeadm and similar tools. Typer only finds similar spellings."""

from collections.abc import Sequence

WORDS_BY_COMMAND = {
    "verify": ("status", "health", "check", "endpoint", "alarm", "hashkv"),
    "checks": ("check",),
    "deploy": ("apply", "install", "create", "bootstrap"),
    "deploy --dry-run": ("plan", "diff"),
    "adopt": ("import",),
    "hosts trust": ("trust",),
    "backup create": ("snapshot", "etcd-snapshot", "save", "backup save"),
    "backup list": ("list", "snapshot list", "backup ls", "backup status"),
    "backup check": ("snapshot status", "backup status", "backup verify"),
    "backup prune": ("prune", "snapshot prune", "backup delete"),
    "restore": ("snapshot restore", "backup restore"),
    "recover": ("force-new-cluster", "cluster-reset"),
    "members status": ("status", "list", "member", "members list"),
    "members plan": ("plan",),
    "members apply": (
        "apply",
        "join",
        *(f"{noun} {verb}" for noun in ("member", "members") for verb in ("add", "remove", "update", "promote")),
    ),
    "certs status": ("status", "check-expiration", "certs check-expiration", "certs check", "certs list"),
    "certs renew": ("renew", "rotate", "certs rotate"),
    "certs rotate-ca": ("rotate", "rotate-ca", "certs rotate"),
    "maintain": ("defrag", "defragment", "compact", "compaction", "alarm disarm"),
    "upgrade": ("update", "downgrade"),
    "images list": ("config images",),
    "images load": ("images pull",),
    "report diff": ("diff",),
    "--version": ("version",),
    "--help": ("help",),
    "--install-completion": ("completion",),
}
"""The words that users type instead of each command. If several commands fit, they are suggested in this order."""


def suggested_commands(words: Sequence[str]) -> list[str]:
    """Return the commands that a user may have meant by these words, which follow the program's name."""
    if words[0].endswith(".py"):
        return [f"run {words[0]}"]
    for typed in (" ".join(words[:2]), words[0]):
        if commands := [command for command, synonyms in WORDS_BY_COMMAND.items() if typed in synonyms]:
            return commands
    return []
