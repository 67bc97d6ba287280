"""The producer of `minikafka demo`."""

import asyncio
import gc

import pytest

from minikafka.cli.demo.writer import Writer
from minikafka.cli.terminal.progress_reporter import progress_reporter
from minikafka.testing.broker import Broker
from minikafka.testing.ledger import Ledger

from ...support.waiting import until


async def interrupt_a_writer(broker: Broker) -> None:
    with progress_reporter() as reporter:
        writer = Writer(Ledger(text=lambda _: b""), 100_000, reporter)
        writing = asyncio.create_task(writer.run(broker.client_options))
        await writer.wait_for(1)
        broker.kill()
        await until(lambda: writer.in_flight_count >= 10_000)
        writing.cancel()
        await asyncio.wait([writing])


@pytest.mark.slow
def test_ctrl_c_logs_no_error_for_the_records_in_flight(caplog: pytest.LogCaptureFixture):
    gc.collect()
    caplog.clear()
    with Broker() as broker:
        asyncio.run(interrupt_a_writer(broker))
    gc.collect()
    assert [each for each in caplog.records if each.levelname == "ERROR"] == []
