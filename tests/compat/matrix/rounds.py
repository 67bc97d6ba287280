"""Runs a round: all cells get ready, one node fails, and all make their calls at the same time."""

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing
from pathlib import Path

from ...kafka.json_program import ProgramError
from .calls import Topic
from .cells import Cell, Outcome, Result
from .clusters import FAULTS, PeerNetwork, StartNodes
from .known_failures import may_hang
from .placement import Placement
from .programs import Client, Crashed, Hung, Program

FAULT_S = 12.0
"""Longer than the session of a broker, which is 6 s here and 9 s in Kafka."""
HANG_S = 55.0
"""After a minute, several clients end a call with a timeout, which would hide that it hung."""
KNOWN_HANG_S = 25.0
"""A round does not wait as long for a cell that is known to hang."""
MAX_CONNECTING = 16
"""More cells that get ready at once would starve the nodes of a small machine."""
MAX_ATTEMPTS = 3
FAILURES = {ProgramError: Outcome.ERROR, Hung: Outcome.HANG, Crashed: Outcome.CRASH}


class Trial:
    """The call of one cell."""

    def __init__(self, cell: Cell, client: Client, topic: Topic) -> None:
        self.cell, self._client, self._topic = cell, client, topic
        self._steps = cell.call.steps(client, topic)

    def get_ready(self) -> None:
        """Run the steps before the fault, none of which may fail."""
        try:
            self._client.open(self._topic.bootstrap, self._topic.name)
            next(self._steps)
            self._client.reported_errors()
        except Exception as error:
            error.add_note(f"before the fault, in the cell {self.cell}")
            raise

    def finish(self) -> Result:
        """Run the other steps. The result has the time in the client, without the test's checks."""
        self._client.left_s = limit_s = KNOWN_HANG_S if may_hang(self.cell) else HANG_S
        try:
            outcome, detail = self._compare()
        except tuple(FAILURES) as error:
            outcome, detail = FAILURES[type(error)], str(error)
        return Result(outcome, limit_s - self._client.left_s, detail)

    def _compare(self) -> tuple[Outcome, str]:
        try:
            next(self._steps)
        except StopIteration as end:
            seen, right = end.value
        if seen != right:
            return Outcome.WRONG, f"{seen}, not {right}"
        if errors := self._client.reported_errors():
            return Outcome.ERROR, f"from a poll, before the right result: {errors[0]}"
        return Outcome.RIGHT, ""


def run_round(start: StartNodes, cells: Sequence[Cell], directory: Path) -> dict[Cell, Result]:
    """Return the results of cells that have the same fault. The logs stay in `directory`."""
    for attempt in range(MAX_ATTEMPTS):
        if results := _attempt(start, cells, directory / f"attempt-{attempt}"):
            return results
    raise AssertionError(f"{MAX_ATTEMPTS} clusters changed their controller before the fault")


def _attempt(start: StartNodes, cells: Sequence[Cell], directory: Path) -> dict[Cell, Result]:
    """Return no results if the node has gained or lost the role of controller before its fault."""
    directory.mkdir()
    fault = cells[0].fault
    with ExitStack() as stack:
        # A proxy accepts connections for a dead node, so only this fault has proxies.
        network = stack.enter_context(PeerNetwork()) if fault == "cut_off" else None
        nodes = stack.enter_context(start(directory, network))
        programs = {
            name: stack.enter_context(closing(Program(name, directory / f"{name}.log")))
            for name in {cell.client for cell in cells}
        }
        placement = stack.enter_context(Placement(nodes.bootstrap_servers))
        trials = [
            Trial(cell, stack.enter_context(closing(Client(programs[cell.client]))), topic)
            for cell, topic in placement.place(cells).items()
        ]
        with ThreadPoolExecutor(MAX_CONNECTING) as threads:
            list(threads.map(Trial.get_ready, trials))
        placement.restore_leaders()
        if not placement.has_right_controller():
            return {}
        print(f"{time.strftime('%X')} {fault} of node {placement.node_id}; logs in {directory}")
        with ThreadPoolExecutor(len(trials)) as threads, FAULTS[fault](nodes, placement.node_id):
            futures = [threads.submit(each.finish) for each in trials]
            wait(futures, FAULT_S)
        return {cell: future.result() for cell, future in zip(cells, futures, strict=True)}
