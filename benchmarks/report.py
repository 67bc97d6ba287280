"""The results of a suite as a Markdown table, and the place of that table in a page."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from statistics import median
from typing import Final

type Values = dict[str, list[float]]
"""The values of all rounds, by target."""
MACHINE_MARKER: Final = "<!-- machine -->\n"
"""The line of a page after which it names the machine of its tables."""


@dataclass(slots=True)
class Table:
    """The results of one suite."""

    suite: str
    targets: list[str]
    caption: str = ""
    """The date, and the versions of the programs."""
    machine: str = ""
    compared_with: str | None = None
    """See `Suite.compared_with`."""
    cases: dict[str, dict[str, Values]] = field(default_factory=dict[str, dict[str, Values]])
    """By case and figure, in the order of their first values."""
    failures: dict[str, list[str]] = field(default_factory=dict[str, list[str]])
    """What went wrong, by target."""
    foreign_cores: float = 0.0
    """The CPU time of other programs during the suite, as a share of one core."""

    def add(self, case: str, target: str, figures: dict[str, float]) -> None:
        """Add the figures of one round."""
        for name, value in figures.items():
            values = self.cases.setdefault(case, {}).setdefault(name, {})
            values.setdefault(target, []).append(value)

    def markdown(self) -> str:
        """Return the medians, the ratios of the first target to each other one, and the caption."""
        return self._markdown(self.targets[1:])

    def written_into(self, page: str) -> str:
        """Return a page with this table between its markers; raises ValueError without them.

        The table has only one ratio there. The page names this table's machine once, and the
        captions of tables from other machines name theirs.
        """
        others = [self.compared_with] if self.compared_with else self.targets[1:2]
        before, _, after = _split(page, marker(self.suite))
        page = f"{before}\n{self._markdown(others)}\n\n{after}"

        before, previous, after = _split(page, MACHINE_MARKER)
        page = f"{before}{self._machine_note}\n{after}"
        # A caption without a machine has meant the previous one.
        page = re.sub(
            r"<sub>(?!.* Machine: )(.*)</sub>",
            lambda caption: f"<sub>{caption[1]} {previous.strip()}</sub>",
            page,
        )
        return page.replace(f" {self._machine_note}</sub>", "</sub>")

    @property
    def _machine_note(self) -> str:
        return f"Machine: {self.machine}."

    def _markdown(self, others: Sequence[str]) -> str:
        first = self.targets[0]
        head = ["", "", *self.targets, *(f"÷ {other}" for other in others)]
        lines = [_line(head), "|---|---|" + "---:|" * (len(head) - 2)]
        for case, figures in self.cases.items():
            for index, (name, values) in enumerate(figures.items()):
                medians = {target: median(each) for target, each in values.items()}
                cells = [format_number(medians.get(target)) for target in self.targets]
                cells += [_ratio(medians.get(first), medians.get(other)) for other in others]
                lines.append(_line(["" if index else case, name, *cells]))
        return "\n".join([*lines, "", f"<sub>{self.caption} {self._machine_note}</sub>"])


def marker(suite: str) -> str:
    """Return the line of a page after which the table of a suite begins."""
    return f"<!-- measured: {suite} -->\n"


def format_number(value: float | None) -> str:
    """Return three digits of a value, or all before the decimal point."""
    if value is None:
        return ""
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def _split(page: str, start: str) -> tuple[str, str, str]:
    """Return the page up to and including a marker, the marked part, and the rest."""
    found = re.search(f"{re.escape(start)}(.*?)<!-- end -->", page, re.DOTALL)
    if found is None:
        raise ValueError(f"the page has no marker {start.strip()}")
    return page[: found.start(1)], found[1], page[found.end(1) :]


def _ratio(value: float | None, other: float | None) -> str:
    if value is None or not other:
        return ""
    return f"{value / other:.2f}" if value / other >= 0.1 else f"{value / other:.2g}"


def _line(cells: list[str]) -> str:
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)
