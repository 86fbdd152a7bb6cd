"""How a command from Python gets its answers."""

import builtins
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from nornir_etcd.engine.interruption import interruptible
from nornir_etcd.engine.notebook import Questions, with_user
from nornir_etcd.engine.options import RunOptions
from tests.mentions import Mentions
from tests.unit.engine.hosts import nornir


@pytest.mark.parametrize(("typed", "is_yes"), [("no", False), ("n", False), ("", False), (" Y ", True), ("yes", True)])
def test_only_yes_counts_as_yes(monkeypatch, capsys, typed, is_yes):
    monkeypatch.setattr(builtins, "input", lambda prompt: print(prompt) or typed)  # noqa: T201 - as `input` does
    arguments = {"pause": input, "ask": input, "offer": lambda _: typed}
    with with_user(nornir(), RunOptions().with_arguments(arguments)) as (_, options):
        functions = (options.pause, options.confirmations.ask, options.confirmations.offer)
        assert [function("next node-2") for function in functions] == [is_yes] * 3
    assert capsys.readouterr().out == Mentions("next node-2", "[y/N]")


def test_a_script_is_not_asked_unless_it_says_so():
    with with_user(nornir(), RunOptions()) as (nr, options):
        assert (options, list(nr.processors)) == (RunOptions(), [])


def test_the_stop_button_ends_a_question_in_the_cells_thread_and_all_later_ones():
    asked_in = []

    def stop(_question):
        asked_in.append(threading.current_thread())
        raise KeyboardInterrupt

    questions = Questions()
    with interruptible() as interruption, ThreadPoolExecutor() as pool:
        answers = pool.submit(lambda: [questions.ask(stop, "first"), questions.ask(stop, "second")])
        for _ in range(3000):
            questions.answer_all()
            if answers.done():
                break
            time.sleep(0.01)
        questions.close()
    assert (answers.result(), asked_in, interruption.is_requested) == (["", ""], [threading.main_thread()], True)
