"""JMeter as the generator of lab 1."""

import shutil
from pathlib import Path

import pytest

from minikafka.testing.broker import Broker
from minikafka.tutorials.labs.accounts import Mode
from minikafka.tutorials.labs.child import ChildFailed
from minikafka.tutorials.labs.jmeter import outcomes_of
from minikafka.tutorials.labs.load_levelling import Plan, Run
from minikafka.tutorials.labs.outcomes import ANSWERED, FAILED, REFUSED, TIMED_OUT, UNSENT

RESULTS = """\
timeStamp,elapsed,responseCode,"id"
9100,5,503,0000000001
9020,30,202,0000000000
9200,2000,Non HTTP response code: java.net.SocketTimeoutException,0000000002
9400,1,Non HTTP response code: java.net.ConnectException,0000000004
"""


def test_each_row_becomes_an_outcome():
    outcomes = outcomes_of(RESULTS.splitlines(), rate=10, clock_offset_s=4)
    assert list(outcomes.status) == [ANSWERED, REFUSED, TIMED_OUT, UNSENT, FAILED]
    assert outcomes.began == 5
    assert outcomes.latency_s(0) == pytest.approx(0.05)  # It started 20 ms late.


@pytest.mark.slow
async def test_a_program_that_sends_nothing_fails_the_lab(tmp_path: Path):
    with pytest.raises(ChildFailed):
        await Run(Plan(jmeter="true"), "direct", "", tmp_path, lambda *_: None).measure()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("jmeter"), reason="JMeter is not installed")
@pytest.mark.parametrize("mode", ["direct", "queued"])
async def test_jmeter_waits_for_its_last_requests(mode: Mode, tmp_path: Path, broker: Broker):
    plan = Plan(rate=20, seconds=1, timeout_s=10, work_ms=1000, slots=20, jmeter="jmeter")
    report = await Run(plan, mode, broker.bootstrap_servers, tmp_path, lambda *_: None).measure()
    assert (report.account.sent, report.account.answered, report.account.finished) == (20, 20, 20)
