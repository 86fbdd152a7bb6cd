"""Shows progress and asks questions when a command runs in a notebook, as the command line does on a terminal.

Clusters run in threads of their own, but a question is asked by the thread that runs the cell. Only there does the stop
button end `input`. In another thread, it would keep waiting, and take the answer to the notebook's next question.
"""

import builtins
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager
from functools import partial
from queue import SimpleQueue
from typing import Any

from nornir.core import Nornir

from nornir_etcd.engine.interruption import interrupt
from nornir_etcd.engine.options import RunOptions
from nornir_etcd.util.escape import escape_controls

Ask = Callable[[str], Any]
_NAME_PROMPT = "Type the cluster's name to continue: "
_YES_PROMPT = "Continue? [y/N] "


class Questions:
    """The questions that the clusters' threads have for the thread that runs the cell."""

    def __init__(self) -> None:
        self._waiting: SimpleQueue[tuple[Callable[[], Any], Future[Any]]] = SimpleQueue()
        self._is_closed = False
        self._lock = threading.Lock()

    def ask(self, function: Ask, question: str) -> Any:
        """Have the cell's thread call a function with a question. Return its answer, which is empty after a stop."""
        answer: Future[Any] = Future()
        with self._lock:
            if self._is_closed:
                return ""
            self._waiting.put((partial(function, question), answer))
        if threading.current_thread() is threading.main_thread():
            self.answer_all()
        return answer.result()

    def answer_all(self) -> None:
        """Ask the questions that are waiting. Call this in the cell's thread."""
        while not self._waiting.empty():
            ask, answer = self._waiting.get()
            handler = signal.signal(signal.SIGINT, signal.default_int_handler)
            try:
                answer.set_result("" if self._is_closed else ask())
            except KeyboardInterrupt:
                interrupt()
                self._is_closed = True
                answer.set_result("")
            except Exception as error:  # noqa: BLE001 - the cluster's thread reports it
                answer.set_exception(error)
            finally:
                signal.signal(signal.SIGINT, handler)

    def close(self) -> None:
        """Decline all further questions, because the run no longer waits for its clusters."""
        with self._lock:
            self._is_closed = True
        self.answer_all()


@contextmanager
def with_user(nr: Nornir, options: RunOptions) -> Iterator[tuple[Nornir, RunOptions]]:
    """Yield Nornir and the options, with progress and questions for a notebook. Elsewhere, only `input` is replaced."""
    with ExitStack() as stack:
        questions = None
        confirmations = options.confirmations
        if _is_notebook_cell():
            from nornir_etcd.engine.display.processor import ProgressProcessor  # noqa: PLC0415 - loads rich

            if not any(isinstance(processor, ProgressProcessor) for processor in nr.processors):
                nr = nr.with_processors([*nr.processors, stack.enter_context(ProgressProcessor())])
            questions = Questions()
            stack.callback(questions.close)
            default: Ask = builtins.input
            confirmations = confirmations._replace(
                ask=confirmations.ask or default, confirm=confirmations.confirm or default
            )
        yes_or_no = partial(_asking, questions, _YES_PROMPT)
        confirm = confirmations.confirm
        confirmations = confirmations._replace(
            ask=yes_or_no(confirmations.ask),
            offer=yes_or_no(confirmations.offer),
            confirm=_asking(questions, _NAME_PROMPT, confirm) if callable(confirm) else confirm,
        )
        fleet = options.fleet._replace(while_waiting=questions.answer_all) if questions else options.fleet
        yield nr, options._replace(confirmations=confirmations, pause=yes_or_no(options.pause), fleet=fleet)


def _is_notebook_cell() -> bool:
    shell = sys.modules["IPython"].get_ipython() if "ipykernel" in sys.modules and "IPython" in sys.modules else None
    return hasattr(shell, "kernel") and threading.current_thread() is threading.main_thread()


def _asking(questions: Questions | None, prompt: str, function: Ask | None) -> Ask | None:
    """Return a function that asks like the caller's. An answer such as "no" must not count as true."""
    if function is None:
        return None
    ask = partial(_show_and_input, prompt) if function == builtins.input else function

    def answer_to(question: str) -> Any:
        answer = questions.ask(ask, question) if questions else ask(question)
        if not isinstance(answer, str):
            return answer
        return answer.strip().lower() in {"y", "yes"} if prompt == _YES_PROMPT else answer.strip()

    return answer_to


def _show_and_input(prompt: str, question: str) -> str:
    """Print the question, and ask with a prompt that says what to type."""
    print(escape_controls(question), flush=True)  # noqa: T201 - the question
    try:
        return input(prompt)
    except EOFError, NotImplementedError:  # Nobody can answer, as under `jupyter execute`.
        return ""
