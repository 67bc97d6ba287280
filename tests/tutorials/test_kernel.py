"""Interrupted cells in a real kernel. `make notebooks-slow` interrupts those of the chapters."""

from pathlib import Path

import click
import nbclient
import nbformat
import pytest

from minikafka.tutorials.checks.loops import fills_memory
from minikafka.tutorials.support.kernel import INTERRUPTED
from minikafka.tutorials.support.language import SVG_TEXT

from .notebooks import unix_sockets

pytestmark = pytest.mark.slow

SET_UP = """
from minikafka.tutorials.support.kernel import set_up_kernel
set_up_kernel()

import asyncio, signal, sys, threading, weakref

def stop():
    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
"""
WORKER = """
from minikafka.tasks import Queue
from minikafka.tutorials.support.classroom import Broker, run_worker

queue = Queue("jobs", bootstrap_servers=Broker().bootstrap_servers, partitions=1)
queue.task(stop).enqueue()
run_worker(queue, jobs=2)
"""
DRAWING = """
from matplotlib.path import Path
from matplotlib.transforms import Affine2D

class Stopping(Affine2D):
    def frozen(self): return self
    def get_matrix(self): stop(); return super().get_matrix()

Path.unit_rectangle().contains_point((0, 0), Stopping())
"""
STOPPED = (
    "stop()",
    "stop(); await asyncio.Future()",
    "import slow",
    "import endless",
    "weakref.finalize(set(), stop)",
    DRAWING,
    WORKER,
)


@pytest.mark.long
def test_an_interrupted_cell_says_so_and_completes_its_import(tmp_path: Path):
    (tmp_path / "slow.py").write_text("from __main__ import stop\nstop()")
    (tmp_path / "endless.py").write_text("from __main__ import stop\nwhile True: stop()")
    sources = [
        SET_UP,
        *(f"{each}\nprint('a conclusion')" for each in STOPPED),
        "print('slow' in sys.modules, sys.getprofile())",
    ]
    notebook = nbformat.v4.new_notebook(cells=[*map(nbformat.v4.new_code_cell, sources)])
    client = nbclient.NotebookClient(
        notebook, config=unix_sockets(), timeout=120, allow_errors=True, coalesce_streams=True
    )
    client.execute(cwd=tmp_path)
    printed = [[each.get("text", each) for each in cell.outputs] for cell in notebook.cells]
    assert printed == [[], *[[f"{INTERRUPTED}\n"]] * len(STOPPED), ["True None\n"]]


def test_a_cell_whose_loop_fills_the_memory_gets_a_hint(tmp_path: Path):
    loop = "found = []\nwhile len(found) < 60_000: found.append(b'x' * 10_000)"
    (tmp_path / "my_broker.py").write_text(loop)
    source = (
        SET_UP + "from minikafka.tutorials.support.workshop import load_my_broker\nload_my_broker()"
    )
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(source)])
    nbclient.NotebookClient(
        notebook, config=unix_sockets(), timeout=120, allow_errors=True, coalesce_streams=True
    ).execute(cwd=tmp_path)
    assert [each.text.strip() for each in notebook.cells[0].outputs] == [fills_memory(2).summary()]


def test_a_korean_notebook_has_its_labels_colours_and_a_sentence_at_the_end(tmp_path: Path):
    sources = [
        SET_UP
        + "from minikafka.tutorials.support.workshop import *\n"
        + "use_language('ko'); begin_chapter(1)",
        "import matplotlib.pyplot as plt\nplt.xlabel('offset 3');",
        "check('16.1', 70)",
        "check_chapter(1, must_pass='all')",
        "print('not reached')",
    ]
    notebook = nbformat.v4.new_notebook(cells=[*map(nbformat.v4.new_code_cell, sources)])
    with pytest.raises(nbclient.exceptions.CellExecutionError, match="must_pass"):
        nbclient.NotebookClient(
            notebook, config=unix_sockets(), timeout=120, coalesce_streams=True
        ).execute(cwd=tmp_path)
    _, (figure,), (right,), (unsolved,), () = (cell.outputs for cell in notebook.cells)
    assert "오프셋 3" in SVG_TEXT.findall(figure.data["image/svg+xml"])
    assert right.text == click.style("정답입니다.", fg="green", bold=True) + "\n"
    assert unsolved.text.startswith(click.style("실패  ", fg="red", bold=True, reset=False))
    assert unsolved.text.endswith("my_broker.py에서 위의 과제를 풀고 이 셀을 다시 실행하세요.\n")
