"""Runs a notebook as a reader who presses the stop button, and then runs the cell again.

Each cell is interrupted after 0.3 s, in its next run after 0.6 s, and so on until it finishes in
time. After a cell that was interrupted, the chapter's set-up runs again too.
"""

import asyncio
import copy
from typing import Any, Final

from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError

from minikafka.tutorials.support.kernel import INTERRUPTED
from minikafka.tutorials.support.language import translated

FIRST_DELAY_S: Final = 0.3
SET_UP: Final = ("set_up_kernel()", "a second run of this cell keeps")
"""The cells that set up a chapter contain one of these texts."""


class InterruptingClient(NotebookClient):
    """Leaves the output of its last, complete run in each cell."""

    async def async_execute_cell(self, cell: Any, cell_index: int, *_: Any, **__: Any) -> Any:
        """Raises CellExecutionError, and AssertionError for wrong output after an interrupt."""
        if cell.cell_type != "code":
            return cell
        delay_s = FIRST_DELAY_S
        while not await self._finishes(cell, cell_index, delay_s):
            delay_s *= 2
        for index, earlier in enumerate(self.nb.cells[:cell_index]):
            if delay_s > FIRST_DELAY_S and any(text in earlier.source for text in SET_UP):
                await super().async_execute_cell(copy.deepcopy(earlier), index)
        return cell

    async def _finishes(self, cell: Any, index: int, delay_s: float) -> bool:
        """Run a cell, interrupt it after the delay, and return whether it has finished."""
        running = asyncio.ensure_future(super().async_execute_cell(cell, index))
        _, is_late = await asyncio.wait([running], timeout=delay_s)
        if is_late:
            await self.km.interrupt_kernel()
        try:
            await running
        except CellExecutionError as error:
            if not is_late or error.ename not in ("KeyboardInterrupt", "CancelledError"):
                raise
        else:
            return True
        # The first cell can be interrupted before it has set up the kernel.
        if SET_UP[0] not in cell.source:
            printed = "".join(each.get("text", "") for each in cell.outputs)
            where = f"cell {cell.id}, interrupted after {delay_s} s: {cell.outputs}"
            assert printed.rstrip().endswith((INTERRUPTED, translated(INTERRUPTED, "ko"))), where
            assert all(each.get("name") == "stdout" for each in cell.outputs), where
        await self._wait_until_cells_run()
        return False

    async def _wait_until_cells_run(self) -> None:
        """For a moment after an error, the kernel skips cells, in order to end "Run All"."""
        while (await self.kc.execute("", reply=True))["content"]["status"] == "aborted":
            pass
