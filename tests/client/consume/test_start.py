"""The rule for a consumer's start, with every combination of the facts."""

import inspect
import re
from itertools import product
from pathlib import Path

from minikafka.client.consume.start import Facts, choose_start
from minikafka.client.network.requests import EARLIEST, LATEST
from minikafka.client.record import OffsetAndMetadata

AN_HOUR_AGO = 1000
VALUES = Facts(
    reset_to=[None, EARLIEST, LATEST, AN_HOUR_AGO],
    committed=[None, OffsetAndMetadata(0), OffsetAndMetadata(1)],
    worker_start=[None, OffsetAndMetadata(2)],
    seek_time=[None, EARLIEST, LATEST, 3000],
    noted_end=[None, OffsetAndMetadata(0), EARLIEST],
    new_since=[None, EARLIEST, 2000],
    is_recreated=[False, True],
    is_added_without_group=[False, True],
)


def expected(facts: Facts):
    """Apply the facts from the weakest to the strongest."""
    start = facts.reset_to
    if start == LATEST:
        start = facts.noted_end or (EARLIEST if facts.is_recreated else LATEST)
        if facts.new_since:
            start = EARLIEST if facts.is_recreated else facts.new_since
    if facts.is_added_without_group:
        start = EARLIEST
    end = facts.noted_end or facts.new_since or LATEST
    start = {None: start, EARLIEST: EARLIEST, LATEST: end, 3000: 3000}[facts.seek_time]
    return facts.committed or facts.worker_start or start


def test_every_combination_of_the_facts():
    for facts in map(Facts._make, product(*VALUES)):
        assert choose_start(facts) == expected(facts), facts


def table():
    lines = [line for line in choose_start.__doc__.splitlines() if "|" in line]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]


def test_the_code_has_the_rows_of_its_docstring_in_the_same_order():
    names = re.findall(r'^ +"(\w+)": \(', inspect.getsource(choose_start), re.MULTILINE)
    assert names == [name for name, _, _ in table()[2:]]


def test_the_reference_has_the_rows_that_apply_to_any_auto_offset_reset():
    reference = Path(__file__).parents[3] / "docs" / "consumer-reference.md"
    lines = (f"| {condition} | {start} |" for _, condition, start in table())
    head, _, *rows = (line for line in lines if '"latest"' not in line)
    assert "\n".join([head, "|---|---|", *rows, "\n"]) in reference.read_text(encoding="utf-8")
