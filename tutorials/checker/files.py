"""The reader's files of chapters 9 and 10, made from small_voter.py and small_in_sync.py."""

import ast
from pathlib import Path
from textwrap import indent
from typing import Final

FILES: Final = {9: Path("my_voter.py"), 10: Path("my_in_sync.py")}
NAIVE: Final = {
    9: {
        "see_epoch": "me.disk.epoch = max(me.disk.epoch, epoch)",
        "on_timeout": 'me.disk.epoch += 1\nme.role = "candidate"',
        "on_vote_request": "return True",
        "on_vote": 'if vote.is_granted:\n    me.role = "leader"',
        "on_fetch": "me.ends[request.sender] = request.position.end\n"
        "return me.disk.log[request.position.end :]",
        "on_records": "if response.records is not None:\n    me.disk.log += response.records",
        "is_up_to_date": "return True",
        "commit_offset": "return len(me.disk.log)",
    },
    10: {
        "next_high_watermark": "return sorted(me.ends.values())[1]  # two of three, as in Raft",
        "choose_leader": "return min(alive, default=None)",
        "truncation_point": "return me.high_watermark",
        "waits_for": "return me.proposed or me.in_sync",
        "may_change": "return True",
        "may_join": "return True",
    },
}
"""The functions that the reader writes, and the bodies with which they start."""


def solved(chapter: int) -> str:
    """Return the file of a chapter with our solutions."""
    ours = Path(__file__).parent.with_name(FILES[chapter].name.replace("my_", "small_"))
    return ours.read_text(encoding="utf-8").replace("from .", "from minikafka.tutorials.")


def naive(chapter: int) -> str:
    """Return the file with which the reader starts."""
    lines = (source := solved(chapter)).splitlines(keepends=True)
    for each in reversed(ast.parse(source).body):
        if isinstance(each, ast.FunctionDef):
            body = indent(f"{NAIVE[chapter][each.name]}\n", "    ")
            lines[each.body[0].end_lineno : each.end_lineno] = [body]
    return "".join(lines)
