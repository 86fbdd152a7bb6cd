"""Reads the files of a service as systemd reads them. Pure: no I/O.

An observation shows them as one text: the unit with its drop-ins, the files with its environment, etcd's configuration
file, and its program or that program's release. Each part begins with a line `### PATH`, so one diff shows every
change.
"""

import re
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from functools import lru_cache
from itertools import chain
from typing import NamedTuple

from nornir_etcd.texts.arguments import Hidden

MOST_EXPANDED = 256 * 1024
"""Characters that the variables in a command stand for."""
_HEAD = r"(?m)^### (/\S+)\n"
_DROP_IN = r"\.service\.d/[^/]+\.conf$"

# systemd.syntax(7): a backslash continues a line, and comments in between do not end it.
_CONTINUED = r"\\\r?\n(?:[ \t]*[#;].*\n)*"
_QUOTED = r""""(?:\\[\s\S]|[^"\\])*"|'(?:\\[\s\S]|[^'\\])*'"""
_WORD = rf"""(?:{_QUOTED}|\\.|[^\s"'\\])+"""
_EXPANDED = r"\$\$|\$\{(\w+)\}"
_ESCAPED = r"\\(?:x([0-9a-fA-F]{2})|([0-3][0-7]{2})|u([0-9a-fA-F]{4})|([\s\S]))"
_CHARACTERS = dict(zip("abfnrtvs\\\"'", "\a\b\f\n\r\t\v \\\"'", strict=True))
# systemd's parser for files with variables (parse_env_file_internal in src/basic/env-file.c). Quotes are only special
# before other text, and a backslash drops the end of a line.
_IN_QUOTES = r""""(?:\\[\s\S]|[^"\\])*"|'[^']*'"""
_VARIABLE = rf"(?m)^[ \t]*([A-Za-z_]\w*)[ \t]*=((?:[ \t]*(?:{_IN_QUOTES}))*)((?:\\[\s\S]|[^\\\r\n])*)"

_FIXED_SPECIFIERS = {"t": "/run", "S": "/var/lib", "C": "/var/cache", "L": "/var/log", "E": "/etc"}
_FIXED_SPECIFIERS |= {"u": "root", "U": "0", "g": "root", "G": "0", "h": "/root", "%": "%"}
"""Specifiers with the same value on all hosts (systemd.unit(5), SPECIFIERS)."""
_LONGEST_NOTE = 257
"""A letter, `=` and the name of a host."""
NOTED_SPECIFIERS = r"(?m)^# specifiers (.*)$"
"""The values of those that depend on the host, which an observation notes with the program if the unit uses one."""


class Word(NamedTuple):
    """A word of a command or of a list of variables, or a variable in a file."""

    path: str  # of its part; empty if it comes from a variable
    start: int  # its position in this part, with its quotes
    end: int
    value: str
    is_line: bool = False  # a variable in a file, which has a line of its own


def has_parts(text: str) -> bool:
    """Whether a text begins with the heading of a part."""
    return re.match(_HEAD, text) is not None


def parts(text: str) -> dict[str, str]:
    """Return the content of each part by its path, the unit first."""
    _, *pieces = re.split(_HEAD, text)
    return dict(zip(pieces[::2], pieces[1::2], strict=True))


def joined(contents: Mapping[str, str]) -> str:
    """Return the text of these parts."""
    return "".join(f"### {path}\n{content}" for path, content in contents.items())


def without_comments(text: str) -> str:
    """Return the text without comments and empty lines, for comparison with another text."""
    return re.sub(r"(?m)^[ \t]*(?:(?!### /)[#;].*)?\n", "", text)


def with_drop_ins(text: str, present: str) -> str:
    """Return a text with the drop-ins of the present one, with which operators change a unit."""
    (path, content), *files = parts(text).items()
    drop_ins = {path: content for path, content in parts(present).items() if re.search(_DROP_IN, path)}
    return joined({path: content, **drop_ins, **dict(files)})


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
    return re.findall(_HEAD, text)


def own_files(text: str) -> list[str]:
    """Return the paths of the parts that systemd reads: the unit, its drop-ins, and the files with its environment."""
    return [*_units(parts(text)), *environment_files(text)]


def setting(text: str, name: str) -> str:
    """Return the value of a setting that has only one, such as WorkingDirectory; empty if it is not set."""
    lines = _setting(text, name)
    return " ".join(word.value for word in lines[-1]) if lines else ""


def environment_files(text: str) -> list[str]:
    """Return the paths of the parts that EnvironmentFile names, in their order."""
    contents = parts(text)
    patterns = [words[0].value.removeprefix("-") for words in _setting(text, "EnvironmentFile")]
    return [path for pattern in patterns for path in contents if fnmatchcase(path, pattern)]


def environment_variables(text: str) -> list[Word]:
    """Return the variables of the service's environment, each as NAME=VALUE. The last one of a name counts."""
    contents = parts(text)
    in_files = {path: re.finditer(_VARIABLE, contents[path]) for path in reversed(environment_files(text))}
    variables = [
        *chain.from_iterable(_setting(text, "Environment")),
        *(_variable(path, match) for path in reversed(in_files) for match in in_files[path]),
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
def _setting(text: str, name: str) -> list[list[Word]]:
    """Return the words of each line with a setting that counts. An empty one resets those before it.

    Callers share the result: copy it before you change it.
    """
    contents = parts(text)
    lines: list[list[Word]] = []
    specifiers = _specifiers(contents)
    for path in _units(contents):
        for line in re.finditer(rf"(?m)^[ \t]*{name}[ \t]*=((?:{_CONTINUED}|\\.|[^\\\n])*)", contents[path]):
            if words := list(_words(path, line, specifiers)):
                lines.append(words)
            else:
                lines.clear()
    return lines


def _specifiers(contents: Mapping[str, str]) -> dict[str, str]:
    """Return the values of systemd's specifiers."""
    name = next(iter(contents), "").rpartition("/")[2]
    stem = name.rpartition(".")[0]
    prefix, _, instance = stem.partition("@")
    notes = re.search(NOTED_SPECIFIERS, "".join(contents.values()))
    values = dict(note[:_LONGEST_NOTE].partition("=")[::2] for note in notes[1].split()) if notes else {}
    names = {"n": name, "N": stem, "p": prefix, "i": instance, "j": prefix.rpartition("-")[2]}
    return {**_FIXED_SPECIFIERS, **values, **names}


def _words(path: str, line: re.Match[str], specifiers: Mapping[str, str]) -> Iterator[Word]:
    def specified(match: re.Match[str]) -> str:
        if match[1] not in specifiers:
            raise Hidden(f"{path} has systemd's specifier {match[0]}, which nornir-etcd does not support")
        return specifiers[match[1]]

    position = line.start(1)
    content = line.string
    while position < line.end():
        if space := re.compile(rf"(?:{_CONTINUED}|\s)+").match(content, position, line.end()):
            position = space.end()
        elif match := re.compile(_WORD).match(content, position, line.end()):
            position = match.end()
            text = re.sub(rf"{_QUOTED}|{_ESCAPED}", _unquoted, match[0])
            yield Word(path, match.start(), position, re.sub("%([%A-Za-z0-9])", specified, text))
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


def _variable(path: str, assignment: re.Match[str]) -> Word:
    """Return a variable in a file. Its value may be in several pairs of quotes, followed by text without quotes."""
    name, in_quotes, plain = assignment.groups()
    quoted = "".join(
        text[1:-1] if text[0] == "'" else re.sub(r'\\(?:([\\"`$])|\n)', r"\1", text[1:-1])
        for text in re.findall(_IN_QUOTES, in_quotes)
    )
    plain = plain.lstrip(" \t")
    end = len(plain.rstrip(" \t"))
    backslashes = end - len(plain[:end].rstrip("\\"))
    plain = plain[: end + backslashes % 2]  # a space behind a backslash stays
    plain = re.sub(r"\\([\s\S])", lambda escaped: escaped[1].strip("\r\n"), plain)
    return Word(path, assignment.start(), assignment.end(), f"{name}={quoted}{plain}", is_line=True)
