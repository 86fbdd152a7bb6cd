"""Renders one template for one member. `model.definition` has the variables and the safeguards."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, lru_cache

import jinja2
from nornir.core import Nornir
from nornir.core.processor import Processors
from nornir.core.task import Task
from nornir_jinja2.plugins.tasks import template_string

from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, one_line
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.definition import FirstStart, require_safeguards, template_filters, template_variables

_RENDER_LOCK = threading.Lock()  # Without this lock, all clusters that start together would compile the same template.


def render(  # noqa: PLR0913 - the member, and all that its definition depends on
    nr: Nornir,
    member: Member,
    cluster: Cluster,
    *,
    template: str,
    trusted: bytes | None,
    first_start: FirstStart | None = None,
) -> str:
    """Render a member's manifest or unit from a template. The same input always gives the same bytes.

    Args:
        nr: Nornir with the member's host, which the template gets as `host`.
        member: the member that the definition is for.
        cluster: its cluster.
        template: the template's text (`workspace.templates`).
        trusted: see `template_variables`.
        first_start: see `template_variables`.

    Raises:
        InventoryError: the template is invalid, or lacks something that `require_safeguards` requires.
    """
    deploy_mode = require_changeable(member.deploy_mode)
    variables = template_variables(member, cluster, trusted=trusted, first_start=first_start)
    # `nr.run` would start threads, show the text to processors, and log a mistake in a template with a traceback.
    task = Task(template_string, nr, global_dry_run=False, processors=Processors())
    task.host = nr.inventory.hosts[member.name]
    with _RENDER_LOCK, _convert_template_errors(member):
        result = template_string(task, template=template, jinja_env=_environment(deploy_mode.flag_word), **variables)
        definition = deploy_mode.completed(result.result)
    require_safeguards(definition, member, trusted)
    return definition


@cache
def _environment(flag_word: Callable[[object, str], str]) -> jinja2.Environment:
    environment = jinja2.Environment(
        undefined=jinja2.StrictUndefined,
        keep_trailing_newline=True,
        trim_blocks=True,
        lstrip_blocks=True,
        autoescape=False,  # noqa: S701 - the output is no HTML; every value is quoted by a filter of our own
    )
    environment.filters.update(template_filters(flag_word))
    # `template_string` compiles the template for every host, which takes far longer than to render it.
    environment.from_string = lru_cache(maxsize=8)(environment.from_string)  # type: ignore[assignment, method-assign]
    return environment


@contextmanager
def _convert_template_errors(member: Member) -> Iterator[None]:
    """Convert any error from rendering a member's template to an `InventoryError` with a one-line message."""
    try:
        yield
    except NornirEtcdError:
        raise
    except Exception as error:  # Compiled Jinja code can raise any exception.
        line = f" line {error.lineno}" if isinstance(error, jinja2.TemplateSyntaxError) else ""
        # Python raises these errors at its limits for stack frames and for nested blocks.
        is_too_deep = isinstance(error, (RecursionError, SyntaxError))
        cause = "its blocks, brackets or macros are nested too deeply" if is_too_deep else one_line(error)
        raise InventoryError(
            f"{member.name}: template {require_changeable(member.deploy_mode).template}{line}: {cause}"
        ) from error
