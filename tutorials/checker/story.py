"""A failure that the checker has found, as text for a terminal and as a picture for a notebook."""

from collections.abc import Iterator, Sequence
from html import escape
from typing import Any, Final, NamedTuple

from ..support.language import translated

EPOCH_COLORS: Final = ("#666666", "#1f6fa8", "#237a23", "#a85a14", "#7d4fa8", "#a83262")
TABLE: Final = "table-layout: fixed; width: 100%; max-width: 52em; border-collapse: collapse"
CELL: Final = "text-align: left; vertical-align: top; padding: 2px 4px; overflow-wrap: anywhere"
RULE: Final = "border-top: 1px solid #8886"


class Node(NamedTuple):
    """The state of a node. `facts` are fields of the reader's code, in the same order for all."""

    name: str
    role: str
    facts: Sequence[str]
    log: Sequence[str] | None
    safe_end: int
    """The commit offset, or the high watermark."""


class Step(NamedTuple):
    """An event, and the nodes after it. `arrow` has the sender and the receiver of a message."""

    text: str
    nodes: Sequence[Node]
    arrow: Sequence[str] = ()
    printed: Sequence[str] = ()


class Story(NamedTuple):
    """A broken rule, and how it came about. Step 0 is the start; an unusable file has no steps."""

    problem: str
    hint: str
    title: str = ""
    legend: str = ""
    steps: Sequence[Step] = ()
    schedule: str = ""

    @staticmethod
    def from_json(fields: list[Any]) -> Story:
        """Return the story that `json.dumps` has turned into lists."""
        steps = [Step(text, [*map(Node._make, nodes)], *rest) for text, nodes, *rest in fields[4]]
        return Story(*fields)._replace(steps=steps)

    def in_language(self, language: str) -> Story:
        """Return the story with translated sentences."""
        problem, hint, title, legend = (translated(each, language) for each in self[:4])
        steps = [each._replace(text=translated(each.text, language)) for each in self.steps]
        return Story(problem, hint, title, legend, steps, self.schedule)


def as_text(story: Story) -> str:
    """Return the steps, each above what it has changed, in a column for each node."""
    if not story.steps:
        return ""
    states = [[_lines(node) for node in step.nodes] for step in story.steps]
    names = [[node.name] for node in story.steps[0].nodes]
    width = max(len(line) for state in states for lines in state for line in lines)

    def table(columns: list[list[str]]) -> Iterator[str]:
        for row in range(max(map(len, columns))):
            cells = ("".join(lines[row : row + 1]).ljust(width) for lines in columns)
            yield f"     : {' : '.join(cells)}".rstrip()

    lines = [f"{story.title} {story.legend}".strip(), story.steps[0].text]
    lines += [*table(names), *table(states[0])]
    for number, step in enumerate(story.steps[1:], 1):
        pairs = zip(states[number - 1], states[number], strict=True)
        lines += [f"{number:3}. {step.text}", *(f"     > {each}" for each in step.printed)]
        lines += table([[each for each in now if each not in before] for before, now in pairs])
    return "\n".join([*lines, "At the end:", *table(names), *table(states[-1]), ""])


def _lines(node: Node) -> list[str]:
    lines = [node.role, *filter(None, node.facts)]
    if node.log is None:
        return lines
    bar = ["|"] if node.safe_end else []
    return [f"[{' '.join([*node.log[: node.safe_end], *bar, *node.log[node.safe_end :]])}]", *lines]


def as_html(story: Story) -> str:
    """Return the failure, and a table with each step above the nodes. Unchanged nodes are pale.

    The columns share the width of the page, so that a phone shows all nodes. The styles are inline,
    because notebooks remove style sheets. The class keeps the site's styles for tables away.
    """
    names = [node.name for node in story.steps[0].nodes]
    rows = ["".join(f'<th style="{CELL}">{name}</th>' for name in names)]
    for number, step in enumerate(story.steps):
        text = escape(f"{number}. {step.text}" if number else step.text)
        text += "".join(f"<br><code>&gt; {escape(each)}</code>" for each in step.printed)
        unchanged = story.steps[number - 1].nodes if 0 < number < len(story.steps) - 1 else ()
        rows.append(f'<td colspan="{len(names)}" style="{CELL}; {RULE}">{text}</td>')
        rows.append("".join(_cell(node, is_pale=node in unchanged) for node in step.nodes))
    hint = f"<br>Hint: {escape(story.hint)}" if story.hint else ""
    return (
        '<div class="story"><p style="border-left: 4px solid #d9453a; padding-left: 8px">'
        f'<b style="color: #d9453a">FAILED  {escape(story.problem)}</b>{hint}</p>'
        f"<p><b>{story.title}</b> {escape(story.legend)}</p>"
        f'<table class="steps" style="{TABLE}">'
        f"{''.join(f'<tr>{each}</tr>' for each in rows)}</table></div>"
    )


def _cell(node: Node, *, is_pale: bool) -> str:
    boxes = [
        f'<span style="background-color: {_color(each)}; color: white; padding: 1px 5px">'
        f"{escape(each)}</span>"
        for each in node.log or ()
    ]
    if node.safe_end:
        boxes.insert(node.safe_end, "<b>|</b>")
    role = "<b>leader</b>" if node.role == "leader" else escape(node.role)
    facts = "<br>".join(escape(each) for each in node.facts if each)
    style = f"{CELL}; font-size: 0.85em; opacity: {0.6 if is_pale else 1}"
    return f'<td style="{style}">{role} {" ".join(boxes)}<br><small>{facts}</small></td>'


def _color(record: str) -> str:
    return EPOCH_COLORS[int("".join(filter(str.isdigit, record))) % len(EPOCH_COLORS)]
