"""A worker warns if its main script was imported again, and it therefore lacks tasks."""

import subprocess
import sys
from types import ModuleType

import pytest

from minikafka.tasks import Queue
from minikafka.tasks.worker.second_import import warn_of_second_import

from ...support.waiting import DEADLINE_S

APP = """
import asyncio, sys
from minikafka.tasks import Queue, QueueWorker

queue = Queue("imported-twice", bootstrap_servers=sys.argv[1], partitions=1)

async def main():
    import reports
    async with QueueWorker(queue):
        pass

if __name__ == "__main__":
    asyncio.run(main())
"""


def test_a_script_names_the_tasks_that_it_lacks(shared_broker, tmp_path):
    (tmp_path / "app.py").write_text(APP)
    (tmp_path / "reports.py").write_text("from app import queue\n@queue.task\ndef monthly(): ...")
    command = [sys.executable, "app.py", shared_broker.bootstrap_servers]
    run = subprocess.run(command, cwd=tmp_path, capture_output=True, timeout=DEADLINE_S, check=True)
    assert b"'monthly'" in run.stderr


def common(*_): ...


def add_task(queue):
    queue.task(name="extra")(common)


@pytest.mark.parametrize(
    ("files", "name", "register", "count"),
    [
        (("app.py", "./app.py"), "mail", add_task, 1),
        (("app.py", "app.py"), "mail", lambda queue: queue.on_dead(common), 1),
        (("app.py", "app.py"), "mail", lambda q: q.tasks["common"].schedule(cron="0 * * * *"), 1),
        (("app.py", "app.py"), "mail", lambda _: None, 0),
        (("app.py", "app.py"), "images", add_task, 0),
        (("app.py", "other.py"), "mail", add_task, 0),
        ((None, None), "mail", add_task, 0),
    ],
)
def test_only_a_copy_with_more_is_reported(monkeypatch, caplog, files, name, register, count):
    main, copy = ModuleType("__main__"), ModuleType("app")
    main.queue, main.unrelated, copy.queue = Queue("mail"), Queue("mail"), Queue(name)
    for module, file in zip((main, copy), files, strict=True):
        module.__file__ = file
        module.queue.task(common)
        monkeypatch.setitem(sys.modules, module.__name__, module)
    add_task(main.unrelated)
    register(copy.queue)
    warn_of_second_import(main.queue)
    assert len(caplog.records) == count
