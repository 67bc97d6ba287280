"""The results of the matrix as text."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from .cells import Cell, Outcome, Result
from .known_failures import KnownFailure, reason_for


def unacceptable(results: Mapping[Cell, Result], known: Sequence[KnownFailure]) -> list[str]:
    """Return a line for each cell whose result is not acceptable."""
    return [_line(*each) for each in results.items() if reason_for(*each, known) is None]


def report(results: Mapping[Cell, Result], known: Sequence[KnownFailure]) -> str:
    """Return a table for each fault, then the failures by their reasons, then the totals."""
    faults = dict.fromkeys(cell.fault for cell in results)
    lines = [line for fault in faults for line in _table(fault, results)]
    headings = {None: "Not acceptable", "": "Ordinary errors"}
    failures: dict[str | None, list[str]] = {}
    for cell, result in results.items():
        if result.outcome != Outcome.RIGHT:
            failures.setdefault(reason_for(cell, result, known), []).append(_line(cell, result))
    for reason, cells in failures.items():
        lines += [headings.get(reason, reason), *(f"    {each}" for each in cells), ""]
    counts = Counter(result.outcome for result in results.values())
    totals = ", ".join(f"{counts[each]} {each.lower()}" for each in Outcome)
    lines.append(f"{len(results)} cells: {totals}; {len(failures.get(None, ()))} not acceptable")
    return "\n".join(lines) + "\n"


def _table(fault: str, results: Mapping[Cell, Result]) -> Iterator[str]:
    rows: dict[str, dict[str, str]] = {}
    for cell, result in results.items():
        if cell.fault == fault:
            row = rows.setdefault(f"{cell.call.name:21}{cell.client}", {})
            row[cell.victim] = f"{result.outcome} {result.after_s:.0f} s"
    victims = dict.fromkeys(victim for row in rows.values() for victim in row)
    for title, row in {fault: {each: each for each in victims}, **rows}.items():
        yield (f"{title:35}" + "".join(f"{row.get(each, ''):13}" for each in victims)).rstrip()
    yield ""


def _line(cell: Cell, result: Result) -> str:
    return f"{cell}: {result.outcome} {result.detail}"
