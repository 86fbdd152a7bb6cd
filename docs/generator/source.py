"""Reads docstrings, comments, types and signatures, with the same result on every version of Python."""

from __future__ import annotations

import ast
import inspect
import re
import textwrap
import types
from collections.abc import Callable, Collection, Iterable, Mapping
from enum import Enum
from itertools import pairwise
from typing import Annotated, Any, ForwardRef, Literal, NamedTuple, Union, get_args, get_origin

from docs.generator.markdown import WIDTH, blocks, code, fenced, paragraph, table


class Docstring(NamedTuple):
    """A docstring in Google's style.

    Attributes:
        paragraphs: the text before its sections, each paragraph on one line.
        sections: the text of each section, by a title such as `Args`.
    """

    paragraphs: list[str]
    sections: dict[str, str]

    @classmethod
    def of(cls, thing: object) -> Docstring:
        """Return the docstring of a function, class or property."""
        heading = r"^(Args|Attributes|Returns|Yields|Raises):\n"
        text, *parts = re.split(heading, inspect.getdoc(thing) or "", flags=re.MULTILINE)
        sections = {title: textwrap.dedent(body) for title, body in zip(parts[::2], parts[1::2], strict=True)}
        return cls([" ".join(part.split()) for part in text.split("\n\n") if part.strip()], sections)

    @property
    def text(self) -> str:
        """Its paragraphs as Markdown."""
        return blocks(*map(paragraph, self.paragraphs))

    def entries(self, title: str) -> dict[str, str]:
        """Return what a section says about each name."""
        entries = re.findall(r"^(\w+): (.*(?:\n +.*)*)", self.sections.get(title, ""), re.MULTILINE)
        return {name: " ".join(text.split()) for name, text in entries}


def sentence(text: str) -> str:
    """Return a text with a full stop, and with a capital if it begins with an ordinary word."""
    text = " ".join(text.split())
    if re.match(r"(?!etcd|kube|cfssl|netmiko|nornir|systemd|gRPC)[a-z]+(?:'s)?(?:[ ,;:]|\.?$)", text):
        text = text[0].upper() + text[1:]
    return text if text.endswith(".") or not text else f"{text}."


def attribute_docstrings(kind: type) -> dict[str, str]:
    """Return the string that follows each annotated attribute of a class."""
    (definition,) = ast.parse(inspect.getsource(kind)).body
    statements = definition.body if isinstance(definition, ast.ClassDef) else []
    return {
        ast.unparse(attribute.target): " ".join(str(following.value.value).split())
        for attribute, following in pairwise(statements)
        if isinstance(attribute, ast.AnnAssign)
        if isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant)
    }


def type_text(annotation: Any) -> str:
    """Return a type as a program writes it, without modules."""
    origin = get_origin(annotation)
    arguments = get_args(annotation)
    if origin is Annotated:
        return type_text(arguments[0])
    if origin is Literal:
        return " | ".join(f'"{value}"' for value in arguments)
    if origin in {Union, types.UnionType}:
        return " | ".join(map(type_text, arguments))
    if origin is not None:
        return f"{type_text(origin)}{type_text(list(arguments))}"
    if isinstance(annotation, list):
        return f"[{', '.join(map(type_text, annotation))}]"
    return _name(annotation)


def _name(annotation: Any) -> str:
    if isinstance(annotation, ForwardRef):
        return annotation.__forward_arg__
    if annotation in (None, type(None)):
        return "None"
    return "..." if annotation is Ellipsis else str(getattr(annotation, "__name__", annotation)).strip("_")


def type_cell(annotation: Any) -> str:
    """Return a type for a cell of a table, with "or" for its bars."""
    text = type_text(annotation)
    alternatives = re.split(r" \| (?![^\[]*\])", text)
    return " or ".join(code(alternative.replace(" | ", " or ")) for alternative in alternatives)


def default_text(value: object) -> str:
    """Return the default of an argument as a program writes it."""
    if callable(value):
        return "..."
    if isinstance(value, Enum):
        return f'"{value.value}"'
    if hasattr(value, "_fields"):
        return f"{type(value).__name__}()"
    return f'"{value}"' if isinstance(value, str) else repr(value)


def signature_block(name: str, function: Callable[..., Any]) -> str:
    """Return how a function is called, as a block of code. The types of its arguments are in `argument_table`."""
    signature = inspect.signature(function)
    words: list[str] = []
    for parameter in signature.parameters.values():
        if parameter.name == "self":
            continue
        if parameter.kind is parameter.KEYWORD_ONLY and "*" not in words:
            words.append("*")
        stars = "**" * (parameter.kind is parameter.VAR_KEYWORD)
        default = "" if parameter.default is parameter.empty else f"={default_text(parameter.default)}"
        words.append(f"{stars}{parameter.name}{default}")
    result = type_text(signature.return_annotation)
    call = f"{name}({', '.join(words)})" + ("" if "Callable" in result else f" -> {result}")
    return fenced(textwrap.fill(call, WIDTH - 20, subsequent_indent=" " * (len(name) + 1)), "python")


def argument_rows(function: Callable[..., Any], meanings: Mapping[str, str]) -> dict[str, tuple[str, str, str]]:
    """Return name, type and meaning of each argument. `meanings` has those that its docstring lacks."""
    described = {**meanings, **Docstring.of(function).entries("Args")}
    return {
        name: (code(name), type_cell(parameter.annotation), sentence(described[name]))
        for name, parameter in inspect.signature(function).parameters.items()
    }


def argument_table(rows: Iterable[tuple[str, str, str]]) -> str:
    """Return some of `argument_rows` as a table; nothing if there are none."""
    listed = list(rows)
    return table(["argument", "type", "meaning"], listed) if listed else ""


def raised(function: Callable[..., Any]) -> str:
    """Return the exceptions of a function as a list."""
    errors = Docstring.of(function).entries("Raises")
    lines = (paragraph(f"- `{name}`: {text}").replace("\n", "\n  ") for name, text in errors.items())
    return blocks("Raises:", "\n".join(lines)) if errors else ""


def covering(names: Collection[str], prose: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return a row for each name in the code, with the text that a generator has for it.

    Raises:
        ValueError: the code has a name without a text, or no longer has one with a text.
    """
    if different := set(names) ^ set(prose):
        raise ValueError(f"the code and its page differ in {', '.join(sorted(different))}; correct docs/generator")
    return [(code(name), prose[name]) for name in names]
