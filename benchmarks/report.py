"""The results of a suite as a Markdown table, and the place of that table in a page."""

import re
from dataclasses import dataclass, field
from statistics import median
from typing import TypeAlias

Values: TypeAlias = dict[str, list[float]]
"""The values of all rounds, by target."""


@dataclass(slots=True)
class Table:
    """The results of one suite."""

    suite: str
    targets: list[str]
    caption: str = ""
    cases: dict[str, dict[str, Values]] = field(default_factory=dict[str, dict[str, Values]])
    """By case and figure, in the order of their first values."""
    failures: list[str] = field(default_factory=list[str])
    foreign_cores: float = 0.0
    """The CPU time of other programs during the suite, as a share of one core."""

    def add(self, case: str, target: str, figures: dict[str, float]) -> None:
        """Add the figures of one round."""
        for name, value in figures.items():
            values = self.cases.setdefault(case, {}).setdefault(name, {})
            values.setdefault(target, []).append(value)

    def markdown(self) -> str:
        """Return the medians, the ratios of the first target to each other one, and the caption."""
        first, *others = self.targets
        head = ["", "", *self.targets, *(f"÷ {other}" for other in others)]
        lines = [_line(head), "|---|---|" + "---:|" * (len(head) - 2)]
        for case, figures in self.cases.items():
            for index, (name, values) in enumerate(figures.items()):
                medians = {target: median(each) for target, each in values.items()}
                cells = [format_number(medians.get(target)) for target in self.targets]
                cells += [_ratio(medians.get(first), medians.get(other)) for other in others]
                lines.append(_line(["" if index else case, name, *cells]))
        return "\n".join([*lines, "", f"<sub>{self.caption}</sub>"])

    def written_into(self, page: str) -> str:
        """Return a page with this table between its markers; raises ValueError without them."""
        start = marker(self.suite)
        found = re.search(f"{re.escape(start)}(.*?)<!-- end -->", page, re.DOTALL)
        if found is None:
            raise ValueError(f"the page has no marker {start.strip()}")
        return f"{page[: found.start(1)]}\n{self.markdown()}\n\n{page[found.end(1) :]}"


def marker(suite: str) -> str:
    """Return the line of a page after which the table of a suite begins."""
    return f"<!-- measured: {suite} -->\n"


def format_number(value: float | None) -> str:
    """Return three digits of a value, or all before the decimal point."""
    if value is None:
        return ""
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def _ratio(value: float | None, other: float | None) -> str:
    if value is None or not other:
        return ""
    return f"{value / other:.2f}" if value / other >= 0.1 else f"{value / other:.2g}"


def _line(cells: list[str]) -> str:
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)
