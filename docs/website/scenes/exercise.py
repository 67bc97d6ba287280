"""Runs the checker of chapters 9 and 10 for the editor in static/exercise."""

import json
from collections.abc import Iterator

from ....tutorials.checker.search import search
from ....tutorials.checker.story import EPOCH_COLORS, Story
from ....tutorials.support.language import translated


def check(chapter: int, source: str, last_failure: str, language: str) -> Iterator[str]:
    """Yield the events of the search, as JSON for the page."""
    for event in search(chapter, source, last_failure):
        if isinstance(event, Story):
            yield json.dumps({"story": _fields(event.in_language(language))})
        elif isinstance(event, str):
            yield json.dumps({"claim": translated(event, language)})
        else:
            yield json.dumps({"searched": event})


def _fields(story: Story) -> dict[str, object]:
    steps = [
        step._asdict() | {"nodes": [node._asdict() for node in step.nodes]} for step in story.steps
    ]
    return {**story._asdict(), "steps": steps, "colors": EPOCH_COLORS}
