"""The private names of Python that minikafka uses. A test here fails if a new Python changes one.

Left out are ordinary names with an underscore, such as `os._exit` and `_asdict`, and the private
names of other packages. The tests of each feature check what is built on these names.
"""

import _queue
import _thread
import asyncio
import importlib
import inspect
import logging
import multiprocessing.util
import queue
import selectors
import subprocess
import sys
import threading
from concurrent import futures
from pathlib import Path
from types import BuiltinFunctionType
from typing import NotRequired, ReadOnly, Required
from unittest import mock

import pytest

from minikafka.client.produce import delivery
from minikafka.typed_values.annotations import _QUALIFIERS

from .support.checkout import ROOT

USED_IN = {
    "client/blocking/background_loop.py": "_handlerList",
    "client/blocking/consumer.py": "_is_gil_enabled",
    "client/blocking/record_future.py": "_cond _condition _waiters",
    "client/lifecycle/process_end.py": "Finalize register_after_fork",
    "client/lifecycle/threads.py": "_enter_task _leave_task _get_running_loop _set_running_loop",
    "client/produce/delivery.py": (
        "_asyncio_future_blocking _cancel_message _make_cancelled_error _log_on_exception"
    ),
    "worker/handler_process.py": "Finalize",
    "worker/stacks.py": "_current_frames",
    "hosting/inheritance.py": "_config",
    "hosting/system/threads.py": "_queue _selector _thread",
    "hosting/system/windows/loops.py": (
        "_accept_connection _call_connection_lost _clock_resolution _select accept_coro"
    ),
    "hosting/system/windows/processes.py": "_base_executable _handle _winapi",
    "typed_values/annotations.py": "_name",
    "testing/node/clock.py": "_timer_handle_cancelled",
    "tutorials/support/kernel.py": "_find_and_load",
}


@pytest.mark.parametrize("path", USED_IN)
def test_the_list_has_only_names_that_are_in_use(path):
    source = (ROOT / path).read_text("utf-8")
    assert [name for name in USED_IN[path].split() if name not in source] == []


async def test_the_running_loop_and_task_can_be_hidden():
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    asyncio._leave_task(loop, task)
    asyncio._set_running_loop(None)
    hidden = asyncio._get_running_loop(), asyncio.current_task(loop)
    asyncio._set_running_loop(loop)
    asyncio._enter_task(loop, task)
    assert (hidden, asyncio.current_task()) == ((None, None), task)


def test_asyncio_needs_no_further_private_attribute_of_a_future():
    assert asyncio.isfuture(type("Future", (), {"_asyncio_future_blocking": False})())
    functions = asyncio.gather, asyncio.shield, asyncio.wait, asyncio.wait_for
    names = {name for each in functions for name in names_in(each.__code__)}
    private = {name for name in names & set(dir(asyncio.Future)) if name.startswith("_")}
    assert private == {"_cancel_message", "_make_cancelled_error"}


def names_in(code) -> set[str]:
    inner = (names_in(each) for each in code.co_consts if inspect.iscode(each))
    return set(code.co_names).union(*inner)


async def test_after_a_cancelled_shield_only_its_logger_retrieves_the_error():
    inner = asyncio.Future()
    asyncio.shield(inner).cancel()
    await asyncio.sleep(0)
    retrieving = {e for e, _ in inner._callbacks or () if "exception" in names_in(e.__code__)}
    assert retrieving == {delivery._LOGGER_OF_SHIELD} - {None}


def test_a_cancelled_timer_tells_its_loop():
    timer = asyncio.TimerHandle(0, print, (), loop := mock.Mock())
    timer.cancel()
    loop._timer_handle_cancelled.assert_called_once_with(timer)


def test_a_loop_has_its_selector_and_the_resolution_of_its_clock():
    loop = asyncio.SelectorEventLoop(selector := selectors.SelectSelector())
    assert (loop._selector, type(loop._clock_resolution)) == (selector, float)
    loop.close()


def test_a_selector_waits_in_one_method():
    selector = selectors.SelectSelector()
    selector._select = mock.Mock(return_value=([], [], []))
    selector.select(1)
    selector._select.assert_called_once_with(set(), set(), [], 1)


@pytest.mark.parametrize(
    ("module", "text"),
    [
        ("asyncio/selector_events.py", "def _accept_connection("),
        ("asyncio/proactor_events.py", "def _call_connection_lost("),
        ("asyncio/windows_events.py", "def accept_coro("),
        ("multiprocessing/popen_spawn_win32.py", "_winapi.TerminateProcess("),
        ("multiprocessing/popen_spawn_win32.py", "sys._base_executable"),
        ("subprocess.py", "self._handle = Handle("),
    ],
)
def test_the_names_for_windows_are_in_the_standard_library(module, text):
    assert text in Path(subprocess.__file__).parent.joinpath(module).read_text("utf-8")


def test_a_future_of_a_thread_has_a_lock_and_waiters_with_locks():
    future = futures.Future()
    future._waiters = waiters = mock.Mock()
    futures.wait([future], timeout=0)
    [waiter] = waiters.append.call_args.args
    assert {type(future._condition), type(waiter.event._cond)} == {threading.Condition}


def test_a_child_process_gets_a_copy_of_the_config_before_its_target():
    with mock.patch.dict(multiprocessing.current_process()._config, entry=7):
        state = vars(multiprocessing.Process())
    assert state["_config"]["entry"] == 7
    assert [*state].index("_config") < [*state].index("_target")


def test_multiprocessing_has_finalizers_and_hooks_for_forks():
    finalizer = multiprocessing.util.Finalize(None, int, exitpriority=0)
    assert (finalizer(), finalizer()) == (0, None)
    assert len(inspect.signature(multiprocessing.util.register_after_fork).parameters) == 2


def test_threads_and_their_queues_come_from_modules_in_c():
    assert isinstance(_thread.start_new_thread, BuiltinFunctionType)
    assert queue.SimpleQueue is _queue.SimpleQueue


def test_the_interpreter_shows_its_frames_and_its_lock():
    assert sys._current_frames()[threading.get_ident()] is inspect.currentframe()
    assert isinstance(sys._is_gil_enabled(), bool)


def test_logging_lists_the_handlers_without_a_logger():
    handler = logging.NullHandler()
    assert logging._handlerList[-1]() is handler


def test_the_qualifiers_of_a_typed_dict_have_names():
    assert [each._name for each in (Required, NotRequired, ReadOnly)] == [*_QUALIFIERS]


def test_an_import_goes_through_one_function():
    assert "_find_and_load" in importlib._bootstrap._gcd_import.__code__.co_names
