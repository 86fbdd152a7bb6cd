"""The reference of findings, from the declarations and docstrings of the checks."""

from __future__ import annotations

import inspect
import re
import textwrap
from typing import Final

from docs.generator.markdown import WIDTH, anchor, blocks, code, escaped, paragraph, table
from nornir_etcd.checks import KINDS, cis
from nornir_etcd.checks.kinds import BOTH, ENDPOINT, HOST, NOTHING, Kind, always
from nornir_etcd.report.figures import size
from nornir_etcd.settings.defaults import Settings

SUBJECTS: Final = {
    "Hosts": ("host",),
    "Network": ("client", "peer"),
    "The etcd process and its files": ("container", "image", "manifest", "manifests", "flags", "file", "apiserver"),
    "Members": ("member",),
    "The cluster": ("cluster",),
    "Versions": ("version",),
    "Certificates": ("tls", "cert", "ca"),
    "Encrypted Secrets": ("encryption",),
    "Backups": ("backup",),
    "Runbooks": ("runbook",),
    "Waivers": ("waiver",),
    "Slowness": ("slow",),
    "Before a change": ("preflight",),
}
"""The sections of the page, each with the first words of its codes."""
LABELS: Final = ("Severity", "Cause", "Remedy")
NEEDS: Final = {
    HOST: "SSH",
    ENDPOINT: "etcd only",
    BOTH: "SSH and etcd",
    NOTHING: "no connection of its own",
}
INTRODUCTION: Final = """
# Findings

A finding is the answer of one check for a member or a cluster. Look up its code here; `nornir-etcd verify -v` shows
all codes. The remedy in a report fits your cluster and may be more exact than the one on this page.

| severity | meaning |
| --- | --- |
| critical | There is a problem now. |
| unknown | The check could not read what it needs. Any check can end this way, and it may hide a critical problem. |
| warning | Something is not as expected, or may become a problem. |
| advice | Nothing is wrong, but something could be better. |
| ok | The check has passed. |

`verify` runs all checks except those [before a change](#before-a-change) and those for [slowness](#slowness). Other
commands, such as `certs status` and `members status`, run some of them. With `--no-ssh` or `--endpoints`, checks that
need SSH are skipped.

See [Verify](../how-to/verify.md) to select checks or accept a finding, [Settings](settings.md) for the thresholds, and
[Exit codes](exit-codes.md) for what each severity does to a run.
"""
PREFACES: Final = {
    "Slowness": "Only `diagnose` reports these: see [etcd is slow](../incidents/slow.md).",
    "Before a change": "Commands that change hosts run these checks first. A critical finding refuses the change.",
}


def page() -> str:
    """Return the page."""
    sections = (_section(title, kinds) for title, kinds in _by_subject().items())
    return blocks(INTRODUCTION, *sections, _benchmark())


def paragraphs(kind: Kind) -> dict[str, str]:
    """Return the paragraphs of a check's docstring by their labels. Those without a label have an empty one."""
    by_label = dict.fromkeys(("", *LABELS), "")
    for text in inspect.cleandoc(kind.description).split("\n\n"):
        label, _, rest = " ".join(text.split()).partition(": ")
        if label in LABELS:
            by_label[label] = rest
        else:
            by_label[""] += f" {text}"
    return by_label


def _by_subject() -> dict[str, list[Kind]]:
    """Return the kinds of each section. A code that belongs to none is a KeyError."""
    titles = {word: title for title, words in SUBJECTS.items() for word in words}
    sections: dict[str, list[Kind]] = {title: [] for title in SUBJECTS}
    for kind in sorted(KINDS, key=lambda kind: kind.code):
        sections[titles[kind.code.partition(".")[0]]].append(kind)
    return sections


def _section(title: str, kinds: list[Kind]) -> str:
    overview = table(("code", "at worst", "question"), ((_link(kind.code), kind.worst, kind.asks) for kind in kinds))
    return blocks(f"## {title}", PREFACES.get(title, ""), overview if len(kinds) > 1 else "", *map(_entry, kinds))


def _benchmark() -> str:
    rows = (
        (number, entry.subject, ", ".join(map(_link, entry.codes))) for number, entry in cis.RECOMMENDATIONS.items()
    )
    preface = (
        f"The numbers are those of version {cis.VERSION}. See [Audit](../how-to/verify.md#audit) to run the checks."
    )
    return blocks("## CIS Kubernetes Benchmark", preface, table(("number", "recommendation", "checks"), rows))


def _entry(kind: Kind) -> str:
    texts = paragraphs(kind)
    scope = "" if kind.only is always else kind.only.__doc__
    facts = {
        "Severity": texts["Severity"] or f"{kind.worst}.",
        "Cause": texts["Cause"],
        "Remedy": texts["Remedy"],
        "CIS": ", ".join(cis.numbers_of(kind.code)),
        "Settings": ", ".join(map(_setting, kind.settings)),
        "Needs": f"{NEEDS[kind.reads]}.",
        "Runs for": f"{'each member' if kind.of_member else 'the cluster'}. {scope}",
    }
    items = [_item(label, _with_links(text, kind)) for label, text in facts.items() if text]
    if kind.rule:
        items.append(re.sub(r"https://\S*[^\s:;,]", r"<\g<0>>", _item("Source", kind.rule)))
    return blocks(f"### {kind.code}", paragraph(f"{kind.asks} {texts['']}"), "\n".join(items))


def _item(label: str, text: str) -> str:
    item = f"- **{label}:** {escaped(text)}"
    return textwrap.fill(item, WIDTH, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False)


def _setting(name: str) -> str:
    """Return a setting with its default. The page of settings explains defaults that are computed."""
    default = Settings.model_fields[name].default
    if default in (None, ()) or "{{" in str(default):
        return code(name)
    return f"{code(name)} (default {size(default) if name.endswith('_bytes') else code(default)})"


def _link(finding_code: str) -> str:
    return f"[{code(finding_code)}](#{anchor(finding_code)})"


def _with_links(text: str, kind: Kind) -> str:
    """Return a text in which the codes of other findings are links."""
    others = {other.code for other in KINDS} - {kind.code}
    return re.sub(r"`([^`]+)`", lambda span: _link(span[1]) if span[1] in others else span[0], text)
