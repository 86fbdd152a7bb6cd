"""Parses the files of a service as systemd does.

An observation joins these files into one text, the service's definition: the unit, its drop-ins, its environment files,
etcd's configuration file, and last the start script or the version line of etcd's binary. Each file is a *part* that
begins with the heading `### PATH`, so one diff shows every change. A space in PATH is escaped as in fstab(5), so that a
comment which begins with a path is not taken for a heading.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from fnmatch import fnmatchcase
from functools import lru_cache
from itertools import chain
from typing import NamedTuple

from nornir_etcd.deployment.files import environment_file
from nornir_etcd.deployment.files.arguments import HiddenFlagsError

MAX_EXPANDED_CHARS = 256 * 1024
"""The maximum total number of characters to which the variables in a unit's command may expand."""
LINE_END = r"(?:\r\n|\n|\r(?!\n))"
_HEADING = r"(?m)^### (/[^ \t\r\n]+)\n"
_DROP_IN = r"[./]service\.d/[^/]+\.conf$"
_UNIT_SECTION_SETTINGS = r"Condition\w+|Assert\w+|Requires|Requisite|BindsTo|JoinsNamespaceOf|StopWhenUnneeded"
"""The settings in the section [Unit] that decide whether a service runs (systemd.unit(5))."""
_PATH_SETTINGS = ("EnvironmentFile", "WorkingDirectory", "RootDirectory", "RootImage")
"""The settings whose whole value is one path, including any spaces and quotes."""

# systemd.syntax(7): a backslash continues a line, and comments in between do not end it.
_CONTINUATION = rf"\\{LINE_END}(?:[ \t]*[#;][^\r\n]*{LINE_END})*"
_LINE = rf"\ufeff?[ \t]*(?:[#;][^\r\n]*|((?:{_CONTINUATION}|\\.|[^\\\r\n])+))"
_SPACE = rf"(?:{_CONTINUATION}|[ \t])"
_QUOTED = r""""(?:\\[\s\S]|[^"\\])*"|'(?:\\[\s\S]|[^'\\])*'"""
_WORD = rf"""(?:{_QUOTED}|\\[^\r\n]|[^ \t\r\n"'\\])+"""
_VARIABLE_REFERENCE = r"\$\$|\$\{(\w+)\}"
_ESCAPE_SEQUENCE = r"\\(?:x([0-9a-fA-F]{2})|([0-3][0-7]{2})|u([0-9a-fA-F]{4})|([\s\S]))"
_CHARACTERS = dict(zip("abfnrtvs\\\"'", "\a\b\f\n\r\t\v \\\"'", strict=True))

_FIXED_SPECIFIERS = {"t": "/run", "S": "/var/lib", "C": "/var/cache", "L": "/var/log", "E": "/etc"}
_FIXED_SPECIFIERS |= {"u": "root", "U": "0", "g": "root", "G": "0", "h": "/root", "%": "%"}
"""Specifiers with the same value on all hosts (systemd.unit(5), SPECIFIERS)."""
_MAX_SPECIFIER_CHARS = 257
"""The maximum length of a recorded specifier: a letter, `=` and a host name."""
NOTED_SPECIFIERS = r"(?m)^# specifiers (.*)$"
"""The pattern of the line in which an observation records the host's values of specifiers such as %H.

The line is in the executable's part, if the unit uses such a specifier. It also has the release of systemd, if that
affects how a file is parsed.
"""


class Word(NamedTuple):
    """A token of a service's definition with its position: a command argument, or a variable assignment."""

    path: str  # the file that contains the word; empty if the word results from expanding a variable
    start: int  # the offset in that file, including any quotes
    end: int
    value: str
    is_line: bool = False  # whether the word is a whole line of an environment file


class Setting(NamedTuple):
    """A `Name=value` line of a unit or drop-in. `str()` formats it for `systemd-run --property`."""

    path: str  # the file that contains the line
    name: str
    words: tuple[str, ...]

    def __str__(self) -> str:
        quoted = (quote_value(text) if " " in text else text for text in self.words)
        return f"{self.name}={' '.join(self.words if self.name in _PATH_SETTINGS else quoted)}"


def has_parts(text: str) -> bool:
    """Whether a text is the definition of a service, which begins with a `### PATH` heading."""
    return re.match(_HEADING, text) is not None


def parts(text: str) -> dict[str, str]:
    """Split a service's definition into the content of each file, by path. The unit comes first."""
    _, *pieces = re.split(_HEADING, text)
    return dict(zip(headings(text), pieces[1::2], strict=True))


def join_parts(contents: Mapping[str, str]) -> str:
    """Join file contents, given by path, into a service's definition. This is the inverse of `parts`."""
    return "".join(f"### {_escaped_path(path)}\n{content}" for path, content in contents.items())


def _escaped_path(path: str) -> str:
    return path.replace(" ", r"\040").replace("\t", r"\011")


def without_comments(text: str) -> str:
    """Return the text without comments and empty lines, for comparison with another text."""
    return re.sub(rf"(?:\A|(?<=\n)|(?<=\r)(?!\n))[ \t]*(?:(?!### /)[#;][^\r\n]*)?{LINE_END}", "", text)


def with_drop_ins(text: str, present: str) -> str:
    """Return the definition `text` plus the drop-ins that operators added to `present`, and their environment files."""
    (path, content), *files = parts(text).items()
    drop_ins = {path: content for path, content in parts(present).items() if re.search(_DROP_IN, path)}
    units = {path: content, **drop_ins}
    named = {}
    with suppress(HiddenFlagsError):  # An unsupported specifier is reported when the flags are parsed.
        contents = units | parts(present) | units
        named = {name: contents[name] for name in environment_files(join_parts(contents))} if drop_ins else {}
    return join_parts(units | named | dict(files))


def quote_argument(text: str) -> str:
    """Quote an argument for a unit's command, and escape `%` and `$`, which systemd expands (systemd.service(5))."""
    escaped = text.replace("\\", r"\\").replace('"', r"\"").replace("%", "%%").replace("$", "$$")
    return f'"{escaped}"'


def quote_value(value: str) -> str:
    """Quote a variable's value for an environment file."""
    escaped = re.sub(r'([\\"`$])', r"\\\1", value)
    return f'"{escaped}"'


def headings(text: str) -> list[str]:
    """Return the path in each line of a service's definition that looks like a `### PATH` heading."""
    return [path.replace(r"\040", " ").replace(r"\011", "\t") for path in re.findall(_HEADING, text)]


def systemd_files(text: str) -> list[str]:
    """Return the paths of the files that systemd itself reads: the unit, its drop-ins and its environment files."""
    return [*_unit_paths(parts(text)), *environment_files(text)]


def shared_drop_ins(text: str) -> list[str]:
    """Return the paths of the drop-ins that also apply to other units, such as those in `service.d`."""
    path, *drop_ins = _unit_paths(parts(text))
    folder = f"/{path.rpartition('/')[2]}.d/"
    return [drop_in for drop_in in drop_ins if folder not in drop_in]


def setting(text: str, name: str, section: str = "Service") -> str:
    """Return the value of a single-valued unit setting, such as WorkingDirectory; empty if it is not set."""
    lines = _setting_lines(text, name, section)
    return " ".join(word.value for word in lines[-1]) if lines else ""


def settings(text: str, pattern: str) -> list[Setting]:
    """Return the effective lines in [Unit] and [Service] of all settings whose names match `pattern`.

    Raises:
        ValueError: such a line cannot be parsed; the message has one line.
    """
    contents = parts(text)
    names = re.findall(r"[\r\n][ \t]*(\w+)[ \t]*=", "".join(contents[path] for path in _unit_paths(contents)))
    return [
        Setting(words[0].path, name, tuple(word.value for word in words))
        for name in dict.fromkeys(names)
        if re.fullmatch(pattern, name)
        for words in _setting_lines(text, name, "Unit" if re.fullmatch(_UNIT_SECTION_SETTINGS, name) else "Service")
    ]


def environment_files(text: str) -> list[str]:
    """Return the paths of the service's environment files, in the order in which systemd reads them."""
    contents = parts(text)
    patterns = [words[0].value.removeprefix("-") for words in _setting_lines(text, "EnvironmentFile")]
    return [path for pattern in patterns for path in sorted(contents) if _matches_glob(path, pattern)]


def _matches_glob(path: str, pattern: str) -> bool:
    """Whether `path` matches a glob(3) pattern. A wildcard matches neither a slash nor the dot of a hidden file."""
    names = re.split("/+", path)
    patterns = re.split("/+", pattern.replace("\\", ""))
    return len(names) == len(patterns) and all(
        fnmatchcase(name, wildcard) and name.startswith(".") == wildcard.startswith(".")
        for name, wildcard in zip(names, patterns, strict=True)
    )


def environment_variables(text: str) -> list[Word]:
    """Return the service's environment variables, each as NAME=VALUE. The last assignment to a name wins."""
    contents = parts(text)
    systemd = _systemd_release(contents)
    in_files = {
        path: environment_file.assignments(contents[path], systemd) for path in reversed(environment_files(text))
    }
    in_units = chain.from_iterable(_setting_lines(text, "Environment"))
    variables = [
        *(word for word in in_units if re.match(f"{environment_file.NAME}=", word.value)),
        *(Word(path, *assignment, is_line=True) for path in reversed(in_files) for assignment in in_files[path]),
    ]
    unset = {word.value for words in _setting_lines(text, "UnsetEnvironment") for word in words}
    return [variable for variable in variables if unset.isdisjoint((variable.value, variable.value.partition("=")[0]))]


def written_command(text: str) -> list[Word]:
    """Return the words of the unit's ExecStart as they are written, without expanding variables.

    Raises:
        ValueError: the unit has no command that can be read; the message has one line.
    """
    return list(_commands(text)[-1])


def command_words(text: str) -> list[Word]:
    """Return the program and the arguments of the unit's ExecStart, with variables expanded.

    Raises:
        ValueError: the unit has no command that can be read; the message has one line.
    """
    program, *operands = written_command(text)
    words = [program._replace(value=program.value.lstrip("-@:+!|"))]
    prefix = program.value.removesuffix(words[0].value)
    if "@" in prefix:  # With this prefix, the next word is the name of the process.
        del operands[:1]
    if ":" in prefix:
        return [*words, *operands]
    values = dict(variable.value.partition("=")[::2] for variable in environment_variables(text))
    _check_expansion_size(operands, values)
    for operand in operands:
        if name := re.fullmatch(r"\$(\w+)", operand.value):
            words += [Word("", 0, 0, value) for value in _split(values.get(name[1], ""))]
        else:
            expanded = re.sub(
                _VARIABLE_REFERENCE, lambda match: values.get(match[1], "") if match[1] else "$", operand.value
            )
            words.append(operand._replace(value=expanded))
    return words


def _check_expansion_size(operands: list[Word], values: Mapping[str, str]) -> None:
    """Raise ValueError if a command's variables expand to so much text that they could exhaust the memory."""
    names = (name for operand in operands for name in re.findall(r"\$\{?(\w+)", operand.value))
    if sum(len(values.get(name, "")) for name in names) > MAX_EXPANDED_CHARS:
        raise ValueError(f"the variables in its command have more than the limit of {MAX_EXPANDED_CHARS:,} characters")


def _split(value: str) -> list[str]:
    """Split the value of $NAME into words. Quotes group words, and are removed (systemd.service(5), COMMAND LINES)."""

    def unquote(match: re.Match[str]) -> str:
        return re.sub(r"\\([\s\S])", r"\1", match[0][1:-1] if match[0][0] in "\"'" else match[0])

    return [re.sub(rf"{_QUOTED}|\\.", unquote, word) for word in re.findall(_WORD, value)]


def _commands(text: str) -> list[list[Word]]:
    commands = _setting_lines(text, "ExecStart")
    if not commands:
        raise ValueError("the unit has no ExecStart")
    return commands


def _unit_paths(contents: Mapping[str, str]) -> list[str]:
    """Return the paths of the unit and its drop-ins."""
    return [path for position, path in enumerate(contents) if not position or re.search(_DROP_IN, path)]


@lru_cache(maxsize=256)  # A plan looks up each setting of a unit about fifty times.
def _setting_lines(text: str, name: str, section: str = "Service") -> list[list[Word]]:
    """Return the words of each effective line of a unit setting. An empty assignment resets the lines before it.

    The result is cached, so copy it before you change it.
    """
    contents = parts(text)
    lines: list[list[Word]] = []
    specifiers = _specifiers(contents)
    read = _whole_value if name in _PATH_SETTINGS else _words
    for path in _unit_paths(contents):
        for line in _assignments(contents[path], section, name):
            if words := [_expand_specifiers(word, specifiers) for word in read(path, line)]:
                lines.append(words)
            else:
                lines.clear()
    return lines


def _assignments(content: str, section: str, name: str) -> Iterator[re.Match[str]]:
    """Yield a match for each line that assigns `name` in `section` of a unit file. Group 1 is the value."""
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
    """Return the systemd release that the observation recorded. It records none if the release makes no difference."""
    release = _specifiers(contents).get("systemd", "")
    return int(release) if release.isdecimal() else environment_file.SINGLE_LINE_COMMENTS_SINCE


def _specifiers(contents: Mapping[str, str]) -> dict[str, str]:
    """Return the values of systemd's specifiers."""
    name = next(iter(contents), "").rpartition("/")[2]
    stem = name.rpartition(".")[0]
    prefix, _, instance = stem.partition("@")
    notes = re.search(NOTED_SPECIFIERS, "".join(contents.values()))
    values = dict(note[:_MAX_SPECIFIER_CHARS].partition("=")[::2] for note in notes[1].split()) if notes else {}
    names = {"n": name, "N": stem, "p": prefix, "i": instance, "j": prefix.rpartition("-")[2]}
    return {**_FIXED_SPECIFIERS, **values, **names}


def _expand_specifiers(word: Word, specifiers: Mapping[str, str]) -> Word:
    """Return a word with systemd's specifiers, such as %n, replaced by their values."""

    def value(match: re.Match[str]) -> str:
        if match[1] not in specifiers:
            raise HiddenFlagsError(
                f"{word.path} has systemd's specifier {match[0]}, which nornir-etcd does not support"
            )
        return specifiers[match[1]]

    return word._replace(value=re.sub("%([%A-Za-z0-9])", value, word.value))


def _whole_value(path: str, line: re.Match[str]) -> Iterator[Word]:
    if value := re.sub(_CONTINUATION, " ", line[1]).strip(" \t"):
        yield Word(path, *line.span(1), value)


def _words(path: str, line: re.Match[str]) -> Iterator[Word]:
    position = line.start(1)
    content = line.string
    while position < line.end():
        if space := re.compile(f"{_SPACE}+").match(content, position, line.end()):
            position = space.end()
        elif match := re.compile(_WORD).match(content, position, line.end()):
            position = match.end()
            text = re.sub(rf"{_QUOTED}|{_ESCAPE_SEQUENCE}", _unquote, match[0])
            yield Word(path, match.start(), position, text)
        else:
            raise ValueError(
                f"a quote is not closed, or an escape is incomplete: {content[position : line.end()][:60]!r}"
            )


def _unquote(match: re.Match[str]) -> str:
    text = match[0][1:-1] if match[0][0] in "\"'" else match[0]
    return re.sub(_ESCAPE_SEQUENCE, _decode_escape, re.sub(_CONTINUATION, " ", text))


def _decode_escape(escaped: re.Match[str]) -> str:
    hexadecimal, octal, code, letter = escaped.groups()
    if letter:
        return _CHARACTERS.get(letter, escaped[0])  # systemd also keeps an unknown escape sequence.
    return chr(int(octal, 8) if octal else int(hexadecimal or code, 16))
