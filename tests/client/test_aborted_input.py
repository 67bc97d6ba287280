"""A later transaction does not skip the input of an aborted one, unless the program says so."""

import asyncio
import contextlib

import pytest

import minikafka
from minikafka import NewTopic, sync
from minikafka.protocol.errors import InvalidRecord

from .orders import Driven
from .orders import orders as orders
from .orders import servers as servers

pytestmark = pytest.mark.broker_process


class Program:
    """Copies orders in transactions, to a topic that refuses records without a key."""

    def __init__(self, orders, consumer, producer) -> None:
        self.consumer, self.producer = consumer, producer
        self.partition, self.output = (orders.name, 0), f"{orders.name}-copies"
        orders.admin.create_topics([NewTopic(self.output, 1, 1, {"cleanup.policy": "compact"})])

    def read(self, count: int = 1) -> list:
        return [self.consumer.getone() for _ in range(count)]

    def send_offsets(self, offsets) -> None:
        self.producer.send_offsets_to_transaction(offsets, self.consumer.group_metadata())

    def commit(self, *offsets) -> None:
        self.producer.begin_transaction()
        for each in offsets:
            self.send_offsets(each)
        self.producer.commit_transaction()

    def abort(self, offsets) -> None:
        self.producer.begin_transaction()
        self.send_offsets(offsets)
        self.producer.abort_transaction()

    def check_refusal(self, offsets, aborted_offset: int) -> None:
        with pytest.raises(RuntimeError, match=f"before offset {aborted_offset} of .*-0"):
            self.commit(offsets)
        with pytest.raises(minikafka.KafkaError, match="would skip"):
            self.producer.commit_transaction()
        self.producer.abort_transaction()

    @property
    def committed(self) -> int:
        return self.consumer.committed(self.partition) or 0


@pytest.fixture(params=["blocking", "asyncio"])
def program(request, orders):
    orders.write(6, partitions=1)
    reading = orders.options | {"enable_auto_commit": False}
    writing = {"bootstrap_servers": orders.servers, "transactional_id": orders.name}
    module = sync if request.param == "blocking" else minikafka
    with asyncio.Runner() as runner, contextlib.ExitStack() as stack:
        clients = module.Consumer(orders.name, **reading), module.Producer(**writing)
        driven = (each if module is sync else Driven(runner, each) for each in clients)
        yield Program(orders, *map(stack.enter_context, driven))


@pytest.mark.parametrize("has_failed_before", [False, True])
def test_a_loop_that_catches_a_refused_record_cannot_skip_its_input(program, has_failed_before):
    program.producer.begin_transaction()
    program.producer.send_many(program.output, [b"without a key"])
    if has_failed_before:
        program.producer.flush()
    with pytest.raises(InvalidRecord):  # noqa: PT012 - either call may be the first to know
        program.send_offsets(program.read())
        program.producer.commit_transaction()
    program.producer.abort_transaction()
    program.check_refusal(program.read(), 1)
    program.check_refusal({program.partition: 2}, 1)
    assert program.committed == 0


def test_a_new_producer_cannot_skip_the_input_either(program, orders):
    options = {"bootstrap_servers": orders.servers, "transactional_id": f"{orders.name}-earlier"}
    with sync.Producer(**options) as earlier:
        earlier.begin_transaction()
        earlier.send_offsets_to_transaction(program.read(), program.consumer.group_metadata())
    program.check_refusal(program.read(), 1)


def test_a_seek_back_lets_the_program_go_on_with_other_batches(program):
    program.abort(program.read(2))
    program.consumer.seek(program.partition, 0)
    program.commit(program.read(3)[-1])
    assert program.committed == 3


def test_a_seek_past_a_later_record_does_not_count(program):
    program.abort(program.read())
    program.consumer.seek(program.partition, 2)
    program.check_refusal(program.read(), 1)


def test_a_program_may_repeat_its_records_in_parts_or_with_later_ones(program):
    program.abort(records := program.read(3))
    program.commit(records[0])
    program.abort(records[1])
    program.check_refusal(records[2], 2)
    program.abort(records[1:] + (later := program.read()))
    program.commit(*records[1:], later, program.read())
    program.commit(program.read())
    assert program.committed == 6


def test_the_same_offset_of_another_partition_does_not_repeat_a_record(program):
    program.abort([aborted := program.consumer.getone()])
    program.check_refusal([aborted._replace(partition=1), *program.read()], 1)


@pytest.mark.parametrize("way", ["transaction", "commit", "seek"])
def test_a_program_can_skip_a_record_on_purpose(program, way):
    program.abort(poison := program.read())
    if way == "seek":
        program.consumer.seek(program.partition, 1)
    else:
        (program if way == "transaction" else program.consumer).commit(poison)
    program.commit(program.read())
    assert program.committed == 2


def test_a_transaction_that_is_still_open_does_not_count(program, orders):
    options = {"bootstrap_servers": orders.servers, "transactional_id": f"{orders.name}-other"}
    with sync.Producer(**options) as other, other.transaction():
        other.send_offsets_to_transaction(program.read(), program.consumer.group_metadata())
        program.commit(program.read())
    assert program.committed == 2
