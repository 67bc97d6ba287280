"""Changes each condition and branch of our solutions, and runs the chapter's check on the result.

python -m tests.tutorials.mutate          chapters 1 to 10
python -m tests.tutorials.mutate 8 10     only these chapters

It prints each mutant that passes and is not in HARMLESS, and then exits with status 1. If such a
mutant breaks a rule of its chapter, add a fixed schedule to the check: a random search rarely finds
these cases. Then add the mutant to test_checks.py or to checker/answers.py.
"""

import ast
import copy
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from minikafka.tutorials.checker.files import NAIVE, solved
from minikafka.tutorials.checks import functions, programs
from minikafka.tutorials.checks.check import check
from minikafka.tutorials.checks.missing import Missing
from minikafka.tutorials.support.stages import TASKS, functions_in, stage

CHAPTERS = {**TASKS, **NAIVE}
PATIENCE_S = 5.0
"""Many mutants hang. On an overloaded machine, this limit can hide one that would pass."""
SIMILAR = {
    ast.Lt: (ast.LtE, ast.NotEq),
    ast.LtE: (ast.Lt, ast.Eq),
    ast.Gt: (ast.GtE, ast.NotEq),
    ast.GtE: (ast.Gt, ast.Eq),
    ast.Eq: (ast.LtE, ast.GtE),
    ast.NotEq: (ast.Lt, ast.Gt),
}
OPPOSITE = {"min": "max", "max": "min", "any": "all"}
CONSTANTS = ast.Constant(True), ast.Constant(False)
HARMLESS = {
    # The comparisons differ only for values that do not occur, such as a future epoch.
    r"read_entries: .*(>= ENTRY_START.size|< length)",
    r"Log.read: .*number != len\(self.index\)",
    r"read_frame: .*len\(message\) >= length",
    r"producer_of: .*<= NO_PRODUCER",
    r"find_offset: .*time_ms <= EARLIEST",
    r"Group.join: .*self.generation (!=|<=) generation",
    r"Group.check: .*generation >= self.generation",
    r"truncate_to_leader: .*end >= log.next_offset",
    r"on_vote_request: .*request.epoch != me.disk.epoch",
    r"on_vote: .*vote.epoch >= me.disk.epoch",
    r"on_records: .*response.epoch != me.disk.epoch",
    r"commit_offset: .*last_epoch >= me.disk.epoch",
    r"truncation_point: .*end != 0",
    r"may_change: .*>= current.partition_epoch",
    # No client sends a batch without records.
    r"is_intact: .*<= HEADER_BYTES",
    # The message is then empty, which ends the connection as None does.
    r"read_frame: len\(start\) == 4 (-> .*(True|= 4)|and .* -> len\(message\) == length)",
    # The error only arrives later, after max_wait_ms.
    r"fetch: .* -> each.entries",
    # The timeout ends a nanosecond earlier.
    r"Group.check: .*>= member.timeout_s",
    # The votes of the current epoch are valid in any role.
    r"on_vote: me.role == 'candidate' (-> (True|me.role .*)|and .* -> vote.epoch .* and .*)",
    # There are at least two votes here, and at most five voters.
    r"on_vote: .*!= me.voter_count // 2",
    # Any in-sync replica may lead.
    r"choose_leader: .* -> max.*",
}
"""Patterns for the names of the mutants that keep the rules of their chapter."""


class Mutant(NamedTuple):
    name: str
    source: str


def mutants(chapter: int) -> Iterator[Mutant]:
    """Yield the finished file of a chapter with one change in a function that readers write."""
    source = solved(chapter) if chapter in NAIVE else stage(chapter)
    lines, seen = source.splitlines(keepends=True), set()
    for task in CHAPTERS[chapter]:
        function = functions_in(source)[task]
        for old, new in (each for part in function.body[1:] for each in changes(part)):
            # deepcopy takes the nodes in its memo for their own copies.
            text = ast.unparse(copy.deepcopy(function, {id(old): new}))
            if text not in seen:
                seen.add(text)
                indented = [" " * function.col_offset + f"{each}\n" for each in text.splitlines()]
                whole = [*lines[: function.lineno - 1], *indented, *lines[function.end_lineno :]]
                yield Mutant(f"{task}: {ast.unparse(old)} -> {ast.unparse(new)}", "".join(whole))


def changes(statement: ast.stmt) -> Iterator[tuple[ast.AST, ast.AST]]:
    """Yield each node that decides something, with each of its replacements."""
    for node in ast.walk(statement):
        if isinstance(node, ast.If | ast.IfExp):
            yield from ((node.test, each) for each in CONSTANTS)
        yield from ((node, each) for each in replacements(node))


def replacements(node: ast.AST) -> Iterator[ast.AST]:
    match node:
        case ast.Compare(left, operators, others):
            yield from CONSTANTS
            for at, operator in enumerate(operators):
                for other in SIMILAR.get(type(operator), ()):
                    yield ast.Compare(
                        left, [*operators[:at], other(), *operators[at + 1 :]], others
                    )
        case ast.BoolOp(operator, values):
            yield ast.BoolOp(ast.Or() if isinstance(operator, ast.And) else ast.And(), values)
            for at in range(len(values)):
                yield ast.BoolOp(operator, values[:at] + values[at + 1 :])
        case ast.BinOp(left, ast.BitAnd() | ast.BitOr(), right):
            yield from (left, right)
        case ast.Call(ast.Name(name), arguments, keywords) if name in OPPOSITE:
            yield ast.Call(ast.Name(OPPOSITE[name]), arguments, keywords)
            yield from arguments if len(arguments) > 1 else ()
        case ast.While(test, body):
            yield ast.If(test, body, [])
        case ast.Expr() | ast.AugAssign() | ast.Assign([ast.Attribute() | ast.Subscript(), *_]):
            yield ast.Pass()


def passes(chapter: int, source: str) -> bool:
    with TemporaryDirectory() as directory:
        (file := Path(directory, "mutant.py")).write_text(source)
        try:
            return all(check(chapter, file))
        except Missing:
            return False


def main() -> int:
    functions.TIMEOUT_S = programs.DEADLINE_S = PATIENCE_S
    status = 0
    for chapter in [*map(int, sys.argv[1:])] or CHAPTERS:
        made = [*mutants(chapter)]
        passed = [each.name for each in made if passes(chapter, each.source)]
        print(f"chapter {chapter}: {len(passed)} of {len(made)} mutants pass", flush=True)
        for name in passed:
            if not any(re.fullmatch(each, name) for each in HARMLESS):
                print(f"    {name}", flush=True)
                status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
