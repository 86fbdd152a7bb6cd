"""Changes flags and the release of etcd in the text of its service.

Another tool owns the files (such as kubespray), so nothing else in them changes.
"""

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping

from nornir_etcd.deployment.files import config_file, unit
from nornir_etcd.deployment.files.arguments import flag_name, variable_name
from nornir_etcd.deployment.files.config_edit import edited_config
from nornir_etcd.deployment.files.pod import SIZE_LIMIT
from nornir_etcd.deployment.files.service import etcd_words, flag_words, unit_flags, with_release
from nornir_etcd.deployment.files.unit import Word, environment_variables, joined, parts
from nornir_etcd.util import yaml_text
from nornir_etcd.util.yaml_text import Edit

_SIMPLE = r"[^\s\"'\\#;$%]+"
"""A value that needs no quotes, and has the same meaning in a unit and in a file with variables."""
_TEMPORARY = ("/run/", "/var/run/")
"""Files there are lost when the host restarts, so another program writes them."""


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
    path = present.get(config_file.FLAG)
    result = _in_config(text, path, changes) if path else _in_unit_and_environment(text, present, changes)
    contents = parts(text)
    for path, content in parts(result).items():
        if content != contents.get(path):
            _require_writable(path, contents.get(path, ""))
            if path in unit.shared_drop_ins(text):
                raise ValueError(f"cannot edit {path}: it also applies to other services")
    return with_release(result, release)


def _require_writable(path: str, content: str) -> None:
    """Refuse a file that would be damaged, or whose change would not last."""
    if path.startswith(_TEMPORARY):
        raise ValueError(f"cannot edit {path}: another program writes it again at each boot")
    if "\ufffd" in content:
        raise ValueError(f"cannot edit {path}: it is not UTF-8")
    if len(content.encode()) > SIZE_LIMIT:
        raise ValueError(f"cannot edit {path}: it has more than {SIZE_LIMIT} bytes")


def _in_config(text: str, path: str, changes: Mapping[str, str | None]) -> str:
    contents = parts(text)
    part = next(part for part in contents if posixpath.normpath(part) == path)
    try:
        content = edited_config(contents[part], changes)
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None
    return joined(contents | {part: content.removesuffix("\n") + "\n"})


def _in_unit_and_environment(text: str, present: Mapping[str, str], changes: Mapping[str, str | None]) -> str:
    # An empty variable sets no flag, but etcd does not start with that flag beside it (verifyEnv in pkg/flags/flag.go).
    # So the variable gets the value.
    written = _with_empty_variables(text, present)
    expected = {name: value for name, value in {**written, **changes}.items() if value is not None}
    added = {name: value for name, value in expected.items() if name not in written}
    edits: dict[str, list[Edit]] = defaultdict(list)
    changed = {name: value for name, value in changes.items() if name in written and written[name] != value}
    for name, value in changed.items():
        for path, edit in _edits(text, name, value):
            edits[path].append(edit)
    if added:
        path, edit = _addition(text, added)
        edits[path].append(edit)
    result = joined({path: yaml_text.apply_edits(content, edits[path]) for path, content in parts(text).items()})
    yaml_text.require_expected(_with_empty_variables(result, unit_flags(result)), expected, "a service")
    return result


def _with_empty_variables(text: str, flags: Mapping[str, str]) -> dict[str, str]:
    """Return the flags of a text, and an empty value for each flag that only has an empty variable."""
    names = (flag_name(variable.value) for variable in environment_variables(text))
    return {**dict.fromkeys(filter(None, names), ""), **flags}


def _edits(text: str, name: str, value: str | None) -> Iterator[tuple[str, Edit]]:
    """Yield the edits for a flag that the text has, each with the path of its part."""
    contents = parts(text)
    command = etcd_words(text)
    in_command = [words for flag, words in flag_words(text) if flag == name]
    as_variable = [variable for variable in environment_variables(text) if flag_name(variable.value) == name]
    if any(not word.path for words in in_command for word in words):
        place = "a variable that the command expands" if command[0].path else "the command line of a shell"
        raise ValueError(f"cannot edit --{name}: it is in {place}")
    if value is None:
        for words in in_command:
            yield words[0].path, _word_removal(text, words)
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


def _word_before(text: str, word: Word) -> Word:
    """Return the word of the unit before one of its command. It may be a variable without a value."""
    return max((each for each in unit.written_command(text) if each.start < word.start), default=word)


def _word_removal(text: str, words: list[Word]) -> Edit:
    """Return the edit that removes a flag from the command, with the space before it."""
    return Edit(_word_before(text, words[0]).end, words[-1].end, "")


def _removal(content: str, variable: Word) -> Edit:
    """Return the edit that removes a variable, and its line if it is alone there. `Environment=` would reset them."""
    start = max(content.rfind(character, 0, variable.start) for character in "\r\n") + 1
    end = _next_line(content, variable.end)
    before = content[start : variable.start]
    after = content[variable.end : end]
    if variable.is_line or (re.fullmatch(r"[ \t]*Environment[ \t]*=[ \t]*", before) and not after.strip()):
        return Edit(start, end, "")
    return Edit(variable.start, variable.end, "")


def _next_line(content: str, position: int) -> int:
    """Return where the line after a position begins."""
    line_end = re.compile(unit.LINE_END).search(content, position)
    return line_end.end() if line_end else len(content)


def _assignment(content: str, variable: Word, value: str) -> str:
    """Return a variable with another value. It keeps its quotes."""
    name = variable.value.partition("=")[0]
    if not variable.is_line:
        return _in_unit(f"{name}={value}").replace("$$", "$")  # only a command expands variables
    has_quotes = '="' in content[variable.start : variable.end]
    return f"{name}={unit.assigned(value) if has_quotes else _in_file(value)}"


def _addition(text: str, added: Mapping[str, str]) -> tuple[str, Edit]:
    """Return the edit that adds flags, with the path of its part."""
    contents = parts(text)
    if place := _place_in_file(text):
        path, end = place
        newline = next(iter(re.findall(unit.LINE_END, contents[path])), "\n")
        lines = "".join(f"{variable_name(name)}={_in_file(value)}{newline}" for name, value in added.items())
        return path, Edit(end, end, lines)
    if not etcd_words(text)[0].path:
        raise ValueError("cannot add flags: a shell starts etcd, and the unit has no EnvironmentFile")
    last = unit.written_command(text)[-1]
    first = next((words[0] for _, words in flag_words(text) if words[-1].start == last.start), last)
    space = contents[last.path][_word_before(text, first).end : first.start]
    space = space if re.search(unit.LINE_END, space) and "#" not in space else " "
    options = "".join(f"{space}{_in_unit(f'--{name}={value}')}" for name, value in added.items())
    return last.path, Edit(last.end, last.end, options)


def _place_in_file(text: str) -> tuple[str, int] | None:
    """Return the file and the position for new variables; None if flags belong in the command."""
    contents = parts(text)
    files = [path for path in unit.environment_files(text) if not path.startswith(_TEMPORARY)]
    variables = [each for each in environment_variables(text) if flag_name(each.value) and each.path in files]
    if variables:
        last = variables[-1]
        return last.path, _next_line(contents[last.path], last.end)
    has_flags = any(words[0].path for _, words in flag_words(text))
    return (files[-1], len(contents[files[-1]])) if files and not has_flags else None


def _in_unit(text: str) -> str:
    return text if re.fullmatch(_SIMPLE, text) else unit.word(text)


def _in_file(value: str) -> str:
    return value if re.fullmatch(_SIMPLE, value) else unit.assigned(value)
