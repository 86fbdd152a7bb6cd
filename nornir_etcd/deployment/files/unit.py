"""Reads the files of a service as systemd reads them.

An observation shows them as one text: the unit with its drop-ins, the files with its environment, etcd's configuration
file, and its program or that program's release. Each part begins with a line `### PATH`, so one diff shows every
change. A space in PATH is escaped as in fstab(5), so that a comment which begins with a path is no heading.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from fnmatch import fnmatchcase
from functools import lru_cache
from itertools import chain
from typing import NamedTuple

from nornir_etcd.deployment.files import environment_file
from nornir_etcd.deployment.files.arguments import Hidden

MOST_EXPANDED = 256 * 1024
"""Characters that the variables in a command stand for."""
LINE_END = r"(?:\r\n|\n|\r(?!\n))"
_HEAD = r"(?m)^### (/[^ \t\r\n]+)\n"
_DROP_IN = r"[./]service\.d/[^/]+\.conf$"
_OF_THE_SECTION_UNIT = r"Condition\w+|Assert\w+|Requires|Requisite|BindsTo|JoinsNamespaceOf|StopWhenUnneeded"
"""The settings of that section which decide whether a service runs (systemd.unit(5))."""
_PATH_SETTINGS = ("EnvironmentFile", "WorkingDirectory", "RootDirectory", "RootImage")
"""Their whole value is one path. Spaces and quotes are part of it."""

# systemd.syntax(7): a backslash continues a line, and comments in between do not end it.
_CONTINUED = rf"\\{LINE_END}(?:[ \t]*[#;][^\r\n]*{LINE_END})*"
_LINE = rf"\ufeff?[ \t]*(?:[#;][^\r\n]*|((?:{_CONTINUED}|\\.|[^\\\r\n])+))"
_SPACE = rf"(?:{_CONTINUED}|[ \t])"
_QUOTED = r""""(?:\\[\s\S]|[^"\\])*"|'(?:\\[\s\S]|[^'\\])*'"""
_WORD = rf"""(?:{_QUOTED}|\\[^\r\n]|[^ \t\r\n"'\\])+"""
_EXPANDED = r"\$\$|\$\{(\w+)\}"
_ESCAPED = r"\\(?:x([0-9a-fA-F]{2})|([0-3][0-7]{2})|u([0-9a-fA-F]{4})|([\s\S]))"
_CHARACTERS = dict(zip("abfnrtvs\\\"'", "\a\b\f\n\r\t\v \\\"'", strict=True))

_FIXED_SPECIFIERS = {"t": "/run", "S": "/var/lib", "C": "/var/cache", "L": "/var/log", "E": "/etc"}
_FIXED_SPECIFIERS |= {"u": "root", "U": "0", "g": "root", "G": "0", "h": "/root", "%": "%"}
"""Specifiers with the same value on all hosts (systemd.unit(5), SPECIFIERS)."""
_LONGEST_NOTE = 257
"""A letter, `=` and the name of a host."""
NOTED_SPECIFIERS = r"(?m)^# specifiers (.*)$"
"""The values of those that depend on the host, which an observation notes with the program if the unit uses one.
The release of systemd is among them if it decides how a file is read."""


class Word(NamedTuple):
    """A word of a command or of a list of variables, or a variable in a file."""

    path: str  # of its part; empty if it comes from a variable
    start: int  # its position in this part, with its quotes
    end: int
    value: str
    is_line: bool = False  # a variable in a file, which has a line of its own


class Setting(NamedTuple):
    """A line of a unit or a drop-in. Its text is in the form that `systemd-run --property` takes."""

    path: str  # of its part
    name: str
    words: tuple[str, ...]

    def __str__(self) -> str:
        quoted = (assigned(text) if " " in text else text for text in self.words)
        return f"{self.name}={' '.join(self.words if self.name in _PATH_SETTINGS else quoted)}"


def has_parts(text: str) -> bool:
    """Whether a text begins with the heading of a part."""
    return re.match(_HEAD, text) is not None


def parts(text: str) -> dict[str, str]:
    """Return the content of each part by its path, the unit first."""
    _, *pieces = re.split(_HEAD, text)
    return dict(zip(headings(text), pieces[1::2], strict=True))


def joined(contents: Mapping[str, str]) -> str:
    """Return the text of these parts."""
    return "".join(f"### {_escaped_path(path)}\n{content}" for path, content in contents.items())


def _escaped_path(path: str) -> str:
    return path.replace(" ", r"\040").replace("\t", r"\011")


def without_comments(text: str) -> str:
    """Return the text without comments and empty lines, for comparison with another text."""
    return re.sub(rf"(?:\A|(?<=\n)|(?<=\r)(?!\n))[ \t]*(?:(?!### /)[#;][^\r\n]*)?{LINE_END}", "", text)


def with_drop_ins(text: str, present: str) -> str:
    """Return a text with the drop-ins of the present one, with which operators change a unit, and their files."""
    (path, content), *files = parts(text).items()
    drop_ins = {path: content for path, content in parts(present).items() if re.search(_DROP_IN, path)}
    units = {path: content, **drop_ins}
    named = {}
    with suppress(Hidden):  # the reader of the flags reports a specifier that is not supported
        contents = units | parts(present) | units
        named = {name: contents[name] for name in environment_files(joined(contents))} if drop_ins else {}
    return joined(units | named | dict(files))


def word(text: str) -> str:
    """Return a word for a unit's command, in quotes. systemd expands `%` and `$` (systemd.service(5))."""
    escaped = text.replace("\\", r"\\").replace('"', r"\"").replace("%", "%%").replace("$", "$$")
    return f'"{escaped}"'


def assigned(value: str) -> str:
    """Return the value of a variable for a file, in quotes."""
    escaped = re.sub(r'([\\"`$])', r"\\\1", value)
    return f'"{escaped}"'


def headings(text: str) -> list[str]:
    """Return the path in each line that looks like the heading of a part."""
    return [path.replace(r"\040", " ").replace(r"\011", "\t") for path in re.findall(_HEAD, text)]


def own_files(text: str) -> list[str]:
    """Return the paths of the parts that systemd reads: the unit, its drop-ins, and the files with its environment."""
    return [*_units(parts(text)), *environment_files(text)]


def shared_drop_ins(text: str) -> list[str]:
    """Return the paths of the drop-ins that also apply to other units, such as those in `service.d`."""
    path, *drop_ins = _units(parts(text))
    folder = f"/{path.rpartition('/')[2]}.d/"
    return [drop_in for drop_in in drop_ins if folder not in drop_in]


def setting(text: str, name: str, section: str = "Service") -> str:
    """Return the value of a setting that has only one, such as WorkingDirectory; empty if it is not set."""
    lines = _setting(text, name, section)
    return " ".join(word.value for word in lines[-1]) if lines else ""


def settings(text: str, pattern: str) -> list[Setting]:
    """Return the lines that count in the sections Unit and Service, of the settings whose names match a pattern.

    Raises:
        ValueError: one of them cannot be read; the message has one line.
    """
    contents = parts(text)
    names = re.findall(r"[\r\n][ \t]*(\w+)[ \t]*=", "".join(contents[path] for path in _units(contents)))
    return [
        Setting(words[0].path, name, tuple(word.value for word in words))
        for name in dict.fromkeys(names)
        if re.fullmatch(pattern, name)
        for words in _setting(text, name, "Unit" if re.fullmatch(_OF_THE_SECTION_UNIT, name) else "Service")
    ]


def environment_files(text: str) -> list[str]:
    """Return the paths of the parts that EnvironmentFile names, in their order."""
    contents = parts(text)
    patterns = [words[0].value.removeprefix("-") for words in _setting(text, "EnvironmentFile")]
    return [path for pattern in patterns for path in sorted(contents) if _matches(path, pattern)]


def _matches(path: str, pattern: str) -> bool:
    """Whether glob(3) finds a path. A wildcard stands neither for a slash, nor for the dot of a hidden file."""
    names = re.split("/+", path)
    patterns = re.split("/+", pattern.replace("\\", ""))
    return len(names) == len(patterns) and all(
        fnmatchcase(name, wildcard) and name.startswith(".") == wildcard.startswith(".")
        for name, wildcard in zip(names, patterns, strict=True)
    )


def environment_variables(text: str) -> list[Word]:
    """Return the variables of the service's environment, each as NAME=VALUE. The last one of a name counts."""
    contents = parts(text)
    systemd = _systemd_release(contents)
    in_files = {
        path: environment_file.assignments(contents[path], systemd) for path in reversed(environment_files(text))
    }
    in_units = chain.from_iterable(_setting(text, "Environment"))
    variables = [
        *(word for word in in_units if re.match(f"{environment_file.NAME}=", word.value)),
        *(Word(path, *assignment, is_line=True) for path in reversed(in_files) for assignment in in_files[path]),
    ]
    unset = {word.value for words in _setting(text, "UnsetEnvironment") for word in words}
    return [variable for variable in variables if unset.isdisjoint((variable.value, variable.value.partition("=")[0]))]


def written_command(text: str) -> list[Word]:
    """Return the words of the command as the unit has them, with its variables by their names.

    Raises:
        ValueError: the unit has no command that can be read; the message has one line.
    """
    return list(_commands(text)[-1])


def command_words(text: str) -> list[Word]:
    """Return the words of the command with their positions: the program, then its arguments.

    Raises:
        ValueError: the unit has no command that can be read; the message has one line.
    """
    program, *operands = written_command(text)
    words = [program._replace(value=program.value.lstrip("-@:+!|"))]
    prefix = program.value.removesuffix(words[0].value)
    if "@" in prefix:  # the next word is the name of the process
        del operands[:1]
    if ":" in prefix:
        return [*words, *operands]
    values = dict(variable.value.partition("=")[::2] for variable in environment_variables(text))
    _require_room(operands, values)
    for operand in operands:
        if name := re.fullmatch(r"\$(\w+)", operand.value):
            words += [Word("", 0, 0, value) for value in _split(values.get(name[1], ""))]
        else:
            expanded = re.sub(_EXPANDED, lambda match: values.get(match[1], "") if match[1] else "$", operand.value)
            words.append(operand._replace(value=expanded))
    return words


def _require_room(operands: list[Word], values: Mapping[str, str]) -> None:
    """Refuse a command that names long variables so often that it would fill the memory."""
    names = (name for operand in operands for name in re.findall(r"\$\{?(\w+)", operand.value))
    if sum(len(values.get(name, "")) for name in names) > MOST_EXPANDED:
        raise ValueError(f"the variables in its command have more than the limit of {MOST_EXPANDED:,} characters")


def _split(value: str) -> list[str]:
    """Return the words for $NAME. Quotes hold a word together, and are removed (systemd.service(5), COMMAND LINES)."""

    def unquoted(match: re.Match[str]) -> str:
        return re.sub(r"\\([\s\S])", r"\1", match[0][1:-1] if match[0][0] in "\"'" else match[0])

    return [re.sub(rf"{_QUOTED}|\\.", unquoted, word) for word in re.findall(_WORD, value)]


def _commands(text: str) -> list[list[Word]]:
    commands = _setting(text, "ExecStart")
    if not commands:
        raise ValueError("the unit has no ExecStart")
    return commands


def _units(contents: Mapping[str, str]) -> list[str]:
    """Return the paths of the unit and its drop-ins."""
    return [path for position, path in enumerate(contents) if not position or re.search(_DROP_IN, path)]


@lru_cache(maxsize=256)  # a plan asks for each setting of a unit some fifty times
def _setting(text: str, name: str, section: str = "Service") -> list[list[Word]]:
    """Return the words of each line with a setting that counts. An empty one resets those before it.

    Callers share the result: copy it before you change it.
    """
    contents = parts(text)
    lines: list[list[Word]] = []
    specifiers = _specifiers(contents)
    read = _whole_value if name in _PATH_SETTINGS else _words
    for path in _units(contents):
        for line in _assignments(contents[path], section, name):
            if words := [_specified(word, specifiers) for word in read(path, line)]:
                lines.append(words)
            else:
                lines.clear()
    return lines


def _assignments(content: str, section: str, name: str) -> Iterator[re.Match[str]]:
    """Yield the lines of a file that have a setting in its section, with the value as their group."""
    assignment = re.compile(rf"{_SPACE}*{name}{_SPACE}*=([\s\S]*)")
    header = ""
    for line in re.finditer(_LINE, content):
        text = line[1] or ""
        if text.startswith("["):
            header = text.rstrip(" \t")
            if not header.endswith("]"):  # systemd reads no further, even if the rest is meant as a comment
                return
        elif text and header == f"[{section}]" and (match := assignment.match(content, *line.span(1))):
            yield match


def _systemd_release(contents: Mapping[str, str]) -> int:
    """Return the noted release of systemd. If there is none, all releases read the files alike."""
    release = _specifiers(contents).get("systemd", "")
    return int(release) if release.isdecimal() else environment_file.SINGLE_LINE_COMMENTS_SINCE


def _specifiers(contents: Mapping[str, str]) -> dict[str, str]:
    """Return the values of systemd's specifiers."""
    name = next(iter(contents), "").rpartition("/")[2]
    stem = name.rpartition(".")[0]
    prefix, _, instance = stem.partition("@")
    notes = re.search(NOTED_SPECIFIERS, "".join(contents.values()))
    values = dict(note[:_LONGEST_NOTE].partition("=")[::2] for note in notes[1].split()) if notes else {}
    names = {"n": name, "N": stem, "p": prefix, "i": instance, "j": prefix.rpartition("-")[2]}
    return {**_FIXED_SPECIFIERS, **values, **names}


def _specified(word: Word, specifiers: Mapping[str, str]) -> Word:
    """Return a word with the values of its specifiers."""

    def value(match: re.Match[str]) -> str:
        if match[1] not in specifiers:
            raise Hidden(f"{word.path} has systemd's specifier {match[0]}, which nornir-etcd does not support")
        return specifiers[match[1]]

    return word._replace(value=re.sub("%([%A-Za-z0-9])", value, word.value))


def _whole_value(path: str, line: re.Match[str]) -> Iterator[Word]:
    if value := re.sub(_CONTINUED, " ", line[1]).strip(" \t"):
        yield Word(path, *line.span(1), value)


def _words(path: str, line: re.Match[str]) -> Iterator[Word]:
    position = line.start(1)
    content = line.string
    while position < line.end():
        if space := re.compile(f"{_SPACE}+").match(content, position, line.end()):
            position = space.end()
        elif match := re.compile(_WORD).match(content, position, line.end()):
            position = match.end()
            text = re.sub(rf"{_QUOTED}|{_ESCAPED}", _unquoted, match[0])
            yield Word(path, match.start(), position, text)
        else:
            raise ValueError(
                f"a quote is not closed, or an escape is incomplete: {content[position : line.end()][:60]!r}"
            )


def _unquoted(match: re.Match[str]) -> str:
    text = match[0][1:-1] if match[0][0] in "\"'" else match[0]
    return re.sub(_ESCAPED, _character, re.sub(_CONTINUED, " ", text))


def _character(escaped: re.Match[str]) -> str:
    hexadecimal, octal, code, letter = escaped.groups()
    if letter:
        return _CHARACTERS.get(letter, escaped[0])  # like systemd, keep what it does not know
    return chr(int(octal, 8) if octal else int(hexadecimal or code, 16))
