"""Jobs in the threads of a worker get the state that Django gives to requests."""

import asyncio
import threading
from contextvars import copy_context
from unittest import mock

import pytest
from django.core.cache import cache, caches
from django.core.cache.backends.dummy import DummyCache
from django.db import connection
from django.test import override_settings
from django.urls import get_script_prefix, get_urlconf, set_script_prefix, set_urlconf
from django.utils import timezone, translation

from minikafka import ConsumerRecord, Threads
from minikafka.django_backend.framework import base, task_backends
from minikafka.tasks import Job
from minikafka.worker.in_flight import Work
from minikafka.worker.runners import make_runner

from ..support.waiting import DEADLINE_S

body = mock.Mock()


@base.task
def plain():
    body()


@base.task
async def awaiting():
    await cache.aget("key")
    body()


both_kinds = pytest.mark.parametrize("task", [plain, awaiting], ids=["plain", "async"])


class Client(DummyCache):
    is_connected = False

    def get(self, *arguments):
        self.is_connected = True

    def close(self):
        self.is_connected = False


@pytest.fixture(autouse=True)
def _caches():
    backends = {"default": {"BACKEND": f"{__name__}.Client"}, "unused": {"BACKEND": "not.there"}}
    with override_settings(CACHES=backends):
        yield


async def results_of(task, function, threads=1):
    """Run two jobs in each thread, and return what `function` has returned in them."""
    queue, results, errors = task_backends["default"].queue(), [], asyncio.Queue()
    body.side_effect = lambda: results.append(function())
    together = threading.Barrier(threads, timeout=DEADLINE_S)

    def handle(record):
        together.wait()
        queue.call(Job.create(task.module_path))

    runner = make_runner(Threads(threads), handle, None, lambda *ended: errors.put_nowait(ended[2]))
    for offset in range(2 * threads):
        runner.run(Work(ConsumerRecord("t", 0, offset, -1, 0, None, b"", (), 0), 0))
    failures = [await errors.get() for _ in range(2 * threads)]
    await runner.close()
    assert not any(failures)
    return results


@both_kinds
@pytest.mark.parametrize("handler", [caches, task_backends], ids=["caches", "tasks"])
async def test_each_thread_has_one_backend_of_its_own(task, handler):
    of_worker = handler["default"]
    used = await results_of(task, lambda: handler["default"], threads=3)
    assert len(set(used)) == 3
    assert of_worker not in used
    assert handler["default"] is of_worker


@both_kinds
async def test_caches_are_closed_after_a_job(task):
    used = await results_of(task, lambda: cache.get("key") or caches["default"])
    assert not any(each.is_connected for each in used)


@both_kinds
@pytest.mark.parametrize("language", ["ko", None])
def test_a_job_inherits_from_the_worker_and_not_from_another_job(task, language):
    def read():
        zone = timezone.get_current_timezone_name()
        return translation.get_language(), zone, get_script_prefix(), get_urlconf()

    def read_and_change():
        found = read()
        translation.activate("de")
        timezone.activate("Europe/Berlin")
        set_script_prefix("/job/")
        set_urlconf("job.urls")
        return found

    def work():
        set_script_prefix("/shop/")
        with translation.override(language), timezone.override("Asia/Seoul"):
            return [*asyncio.run(results_of(task, read_and_change)), read()]

    assert copy_context().run(work) == [(language, "Asia/Seoul", "/shop/", None)] * 3


async def test_a_thread_replaces_its_cache_when_the_settings_change():
    def read_and_change():
        prefix = cache.key_prefix
        caches.settings["default"] = caches.settings["default"] | {"KEY_PREFIX": "new"}
        return prefix

    assert await results_of(plain, read_and_change) == ["", "new"]


async def test_the_log_of_queries_has_only_those_of_the_job():
    def query():
        connection.queries_log.append({})
        return len(connection.queries)

    assert await results_of(plain, query) == [1, 1]


@both_kinds
def test_a_job_in_the_thread_of_a_test_sees_its_mock_of_the_cache(task):
    body.side_effect = lambda: cache.set("key", 1)
    with mock.patch.object(caches["default"], "set") as patched:
        task_backends["default"].queue().call(Job.create(task.module_path))
    patched.assert_called_once()
