"""Changes flags and the release of etcd in the text of its service. Pure: no I/O.

Another tool owns the files (such as kubespray), so nothing else in them changes.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping

from nornir_etcd.texts import config_file, unit, yaml_text
from nornir_etcd.texts.arguments import flag_name, variable_name
from nornir_etcd.texts.service import etcd_words, flag_words, unit_flags, with_release
from nornir_etcd.texts.unit import Word, environment_variables, joined, parts
from nornir_etcd.texts.yaml_text import Edit

_SIMPLE = r"[^\s\"'\\#;$%]+"
"""A value that needs no quotes, and has the same meaning in a unit and in a file with variables."""


def edited_unit(text: str, changes: Mapping[str, str | None], release: str) -> str:
    """Return the text with these flags and this release. Every other byte stays the same.

    A flag is changed where it is now: in the command, or as a variable. etcd does not start if it is in both. A new one
    goes where the last of the others is. With a --config-file, only that file counts.

    Args:
        text: the unit and all that belongs to it.
        changes: values by flag, without dashes. None removes a flag.
        release: release of the program.

    Raises:
        ValueError: it has a form that cannot be edited; the message has one line.
    """
    present = unit_flags(text)
    if path := present.get(config_file.FLAG):
        contents = parts(text)
        return with_release(joined(contents | {path: config_file.edited_config(contents[path], changes)}), release)
    expected = {name: value for name, value in {**present, **changes}.items() if value is not None}
    added = {name: value for name, value in expected.items() if name not in present}
    edits: dict[str, list[Edit]] = defaultdict(list)
    changed = {name: value for name, value in changes.items() if name in present and present[name] != value}
    for name, value in changed.items():
        for path, edit in _edits(text, name, value):
            edits[path].append(edit)
    if added:
        path, edit = _addition(text, added)
        edits[path].append(edit)
    result = joined({path: yaml_text.apply_edits(content, edits[path]) for path, content in parts(text).items()})
    yaml_text.require_expected(unit_flags(result), expected, "a service")
    return with_release(result, release)


def _edits(text: str, name: str, value: str | None) -> Iterator[tuple[str, Edit]]:
    """Yield the edits for a flag that the text has, each with the path of its part."""
    contents, command = parts(text), etcd_words(text)
    in_command = [words for flag, words in flag_words(text) if flag == name]
    as_variable = [variable for variable in environment_variables(text) if flag_name(variable.value) == name]
    if any(not word.path for words in in_command for word in words):
        place = "one of its variables" if command[0].path else "the command line of a shell"
        raise ValueError(f"expected --{name} in the command itself, found it in {place}")
    if value is None:
        for words in in_command:
            before = command[command.index(words[0]) - 1]
            if before.path != words[0].path:
                raise ValueError(f"expected --{name} after another argument, found it after a variable")
            yield before.path, Edit(before.end, words[-1].end, "")
        for variable in as_variable:
            yield variable.path, _removal(contents[variable.path], variable)
    elif in_command:
        *flag, last = in_command[-1]
        word = value if flag else f"{last.value.partition('=')[0]}={value}"
        in_quotes = contents[last.path][last.start] == '"'
        yield last.path, Edit(last.start, last.end, unit.word(word) if in_quotes else _in_unit(word))
    else:
        last = as_variable[-1]
        yield last.path, Edit(last.start, last.end, _assignment(contents[last.path], last, value))


def _removal(content: str, variable: Word) -> Edit:
    """Return the edit that removes a variable, and its line if it is alone there. `Environment=` would reset them."""
    start, end = content.rfind("\n", 0, variable.start) + 1, content.index("\n", variable.end)
    before, after = content[start : variable.start], content[variable.end : end]
    if variable.is_line or (re.fullmatch(r"[ \t]*Environment[ \t]*=[ \t]*", before) and not after.strip()):
        return Edit(start, end + 1, "")
    return Edit(variable.start, variable.end, "")


def _assignment(content: str, variable: Word, value: str) -> str:
    """Return a variable with another value. It keeps its quotes."""
    name = variable.value.partition("=")[0]
    if not variable.is_line:
        return _in_unit(f"{name}={value}")
    has_quotes = '="' in content[variable.start : variable.end]
    return f"{name}={unit.assigned(value) if has_quotes else _in_file(value)}"


def _addition(text: str, added: Mapping[str, str]) -> tuple[str, Edit]:
    """Return the edit that adds flags, with the path of its part."""
    contents, command = parts(text), etcd_words(text)
    in_files = [variable for variable in environment_variables(text) if flag_name(variable.value) and variable.is_line]
    if in_files:
        path = in_files[-1].path
        end = contents[path].index("\n", in_files[-1].end) + 1
        lines = "".join(f"{variable_name(name)}={_in_file(value)}\n" for name, value in added.items())
        return path, Edit(end, end, lines)
    if not command[0].path:
        raise ValueError("expected an EnvironmentFile with variables of etcd, found only the command line of a shell")
    last = [word for word in command if word.path][-1]
    first = next((words[0] for _, words in flag_words(text) if words[-1] == last), last)
    before = command[max(0, command.index(first) - 1)]
    space = contents[last.path][before.end : first.start]
    space = space if "\n" in space and "#" not in space else " "
    options = "".join(f"{space}{_in_unit(f'--{name}={value}')}" for name, value in added.items())
    return last.path, Edit(last.end, last.end, options)


def _in_unit(text: str) -> str:
    return text if re.fullmatch(_SIMPLE, text) else unit.word(text)


def _in_file(value: str) -> str:
    return value if re.fullmatch(_SIMPLE, value) else unit.assigned(value)
