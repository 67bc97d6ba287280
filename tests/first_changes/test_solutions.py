"""The tests of each exercise fail with the broker as it is, and pass with a solution."""

import re
from pathlib import Path

import pytest

from ..mutants.__main__ import PASSED, run_tests
from ..mutants.mutations import Mutation

pytestmark = pytest.mark.slow

FILES = [
    f"tests/{Path(__file__).parent.name}/{name}.py"
    for name in ("required_keys", "duplicate_metric", "early_rebalance")
]


def edit(path, *changes):
    """Describe changes of one file, each as (text that occurs once, its replacement)."""
    return Mutation("a solution", path, changes, ())


def before(line, new_lines):
    return line, new_lines + line


REQUIRED_KEYS = [
    edit(
        "broker/config/topic.py",
        before(
            "    message_timestamp_after_max_ms: int",
            '    message_key_required: bool = option(False, "refuse records without a key")\n',
        ),
    ),
    edit(
        "broker/replica/batch_checks.py",
        ("or config.is_compacted", "or config.is_compacted or config.message_key_required"),
        ("and config.is_compacted", "and (config.is_compacted or config.message_key_required)"),
        ("a topic with cleanup.policy=compact requires", "this topic requires"),
    ),
]
DUPLICATE_METRIC = [
    edit(
        "broker/replica/counters.py",
        before('        "failed_fetches",\n', '        "duplicate_batches",\n'),
        before("        self.refused_batches = 0\n", "        self.duplicate_batches = 0\n"),
    ),
    edit(
        "broker/replica/appending.py",
        before(
            "            return _duplicate(",
            "            partition.counters.duplicate_batches += 1\n",
        ),
    ),
    edit(
        "broker/metrics/families.py",
        before(
            '    "refused_batches": _counter(',
            '    "duplicate_batches": _counter(\n'
            '        "server_brokertopicmetrics_duplicatebatches", "batches sent again", "topic"\n'
            "    ),\n",
        ),
    ),
]
EARLY_REBALANCE = [
    edit(
        "broker/config/broker.py",
        before(
            "    group_max_session_timeout_ms: int",
            "    group_initial_rebalance_members: int = option(\n"
            '        0, "members that end the first rebalance early; 0: never", minimum=0\n'
            "    )\n",
        ),
    ),
    edit(
        "broker/group/classic/service.py",
        (
            "config.group_initial_rebalance_delay_ms",
            "config.group_initial_rebalance_delay_ms, config.group_initial_rebalance_members",
        ),
    ),
    edit(
        "broker/group/classic/group.py",
        ("_delay_ms: int\n", "_delay_ms: int\n    initial_members: int = 0\n"),
        (
            "+ delay_ms\n            return effects\n",
            "+ delay_ms\n            return self._complete_join_if_all(now_ms)\n",
        ),
        before(
            "        if self.state is not State.PREPARING or self._initial_wait is not None",
            "        if 0 < self._limits.initial_members <= len(self.roster.members):\n"
            "            self._initial_wait = None\n",
        ),
    ),
]


def test_each_exercise_fails_without_a_solution():
    done = run_tests([], ["--maxfail=0", *FILES])
    outcomes = re.findall(r"^(?:FAILED|ERROR) (\S+)::", done.stdout, re.MULTILINE)
    assert set(outcomes) == set(FILES), done.stdout


def test_the_solutions_pass():
    done = run_tests([*REQUIRED_KEYS, *DUPLICATE_METRIC, *EARLY_REBALANCE], FILES)
    assert done.returncode == PASSED, done.stdout + done.stderr
