"""A copy of a topic keeps what its source keeps, and names what it leaves behind."""

import asyncio
import random
from pathlib import Path

import pytest

from minikafka import ConfigResource, ErrorCode, KafkaError, NewTopic
from minikafka.cli.copying.records import RecordCopier
from minikafka.cli.copying.run import Side
from minikafka.client.admin import ConfigChange
from minikafka.client.delay.steps import delay_topic_of
from minikafka.protocol.batch import iterate_batches, read_header
from minikafka.protocol.compression import CompressionType

from .moves import Move, delayed_records, inherited_retention, open_transaction

pytestmark = pytest.mark.slow


def assert_missing(move: Move, name: str) -> None:
    status, out, err = move.copy()
    assert (status, name in out + err) == (0, True)
    status, _, err = move.copy("--final")
    assert (status, name in err) == (1, True)


@pytest.mark.parametrize("check", [inherited_retention, open_transaction, delayed_records])
def test_a_final_copy_is_complete(move, check):
    check(move)


def test_a_timestamp_in_seconds_is_copied(move):
    move.source.incremental_alter_configs(
        {ConfigResource.topic(move.topic): [ConfigChange("retention.ms", "-1")]}
    )
    producer = move.new_producer(check_timestamp_unit=False)
    producer.send_and_wait(move.topic, b"seconds", timestamp_ms=1_800_000_000)
    assert (move.copy().status, move.arrived()) == (0, ["seconds"])


def test_a_refused_retention_causes_a_warning(move, monkeypatch):
    async def refuse(side, topics, create=Side.create_topics, **options):
        if "retention.ms" in topics[0].configs:
            raise KafkaError.of(ErrorCode.POLICY_VIOLATION)
        await create(side, topics, **options)

    monkeypatch.setattr(Side, "create_topics", refuse)
    with move.keeping_all():
        status, _, err = move.copy()
    assert (status, "retention.ms=-1" in err, move.arrived()) == (0, True, ["new"])


@pytest.mark.parametrize(("age_days", "final_status"), [(0, 0), (2, 1)])
def test_a_shorter_retention_stays_and_fails_a_final_copy_of_older_records(
    move, age_days, final_status
):
    move.destination.create_topics([NewTopic(move.topic, 1, configs={"retention.ms": "86400000"})])
    move.send(b"record", age_days)
    status, _, err = move.copy()
    assert (status, "retention.ms=86400000" in err) == (0, True)
    assert move.copy("--final").status == final_status


def test_a_final_copy_fails_if_only_the_destination_has_deleted_records(move):
    move.send(b"first"), move.send(b"second")
    assert move.copy().status == 0
    for side, status in (move.destination, 1), (move.source, 0):
        side.delete_records({(move.topic, 0): 1})
        assert move.copy("--final").status == status


@pytest.mark.parametrize("change", ["record", "commit"])
def test_a_change_during_the_copy_fails_only_a_final_run(move, monkeypatch, change):
    offsets = iter([1, 2])
    changes = {
        "record": lambda: move.send(b"late"),
        "commit": lambda: move.source.alter_group_offsets("g", {(move.topic, 0): next(offsets)}),
    }

    async def copy_and_change(copier, copy=RecordCopier.copy):
        await copy(copier)
        await asyncio.to_thread(changes[change])

    move.send(b"first"), move.send(b"second")
    with monkeypatch.context() as patch:
        patch.setattr(RecordCopier, "copy", copy_and_change)
        assert move.copy()[::2] == (0, "")
        assert move.copy("--final").status == 1
    assert move.copy("--final")[::2] == (0, "")


def test_dead_letters_are_missing_until_their_topic_is_copied(move):
    move.producer.send_and_wait(letters := f"{move.topic}.dead", b"letter")
    assert_missing(move, letters)
    assert move.copy(letters)[::2] == move.copy("--final")[::2] == (0, "")


def test_the_options_of_a_group_are_missing_until_they_are_set(move):
    change = ConfigChange("share.isolation.level", "read_committed")
    changes = {ConfigResource.group("sharers"): [change]}
    move.source.alter_share_group_offsets("sharers", {(move.topic, 0): 0})
    move.source.incremental_alter_configs(changes)
    assert_missing(move, "share.isolation.level=read_committed")
    move.destination.incremental_alter_configs(changes)
    assert move.copy("--final")[::2] == (0, "")


def test_each_topic_keeps_its_codec_and_its_order(move, brokers):
    def last_codec(topic: str) -> str:
        [segment] = Path(brokers[1].data_dir).glob(f"{topic}-0/*.log")
        *_, last = iterate_batches(segment.read_bytes())
        return CompressionType(read_header(last).compression).name

    values = [b"%0100000d" % number for number in range(30)]  # They need several fetches.
    for value in values[:-1]:
        move.send(value)
    codecs = {move.topic: "zstd", "x": "none", "y": "gzip"}
    for topic, codec in codecs.items():
        move.new_producer(compression_type=codec).send_and_wait(topic, values[-1], partition=0)
    assert move.copy(*codecs)[::2] == (0, "")
    assert {topic: last_codec(topic) for topic in codecs} == codecs
    assert [each.value for each in brokers[1].records(move.topic)] == values


def test_a_record_that_fits_only_without_compression_is_copied(move, brokers):
    values = [b"first", random.Random(0).randbytes(3000), b"last"]
    limit = ConfigChange("max.message.bytes", "3075")
    move.source.incremental_alter_configs({ConfigResource.topic(move.topic): [limit]})
    move.new_producer(compression_type="gzip").send_and_wait(move.topic, values[0])
    move.send(values[1]), move.send(values[2])
    assert move.copy()[::2] == (0, "")
    assert [each.value for each in brokers[1].records(move.topic)] == values


def test_records_stay_in_order_if_the_codec_alternates(move, brokers):
    large = random.Random(0).randbytes(3000)
    values = [each for number in range(5) for each in (b"%d" % number, large)]
    limit = ConfigChange("max.message.bytes", "3075")
    move.source.incremental_alter_configs({ConfigResource.topic(move.topic): [limit]})
    move.new_producer(compression_type="gzip").send_and_wait(move.topic, values[0])
    for value in values[1:]:
        move.send(value)
    assert move.copy()[::2] == (0, "")
    assert [each.value for each in brokers[1].records(move.topic)] == values


def test_a_destination_that_refuses_the_codec_gets_plain_records(move, brokers):
    move.new_producer(compression_type="zstd").send_and_wait(move.topic, b"value")
    with brokers[1].faults.error("Produce", "UNSUPPORTED_COMPRESSION_TYPE", count=1):
        status, out, _ = move.copy()
    assert (status, "1 record" in out) == (0, True)
    assert [each.value for each in brokers[1].records(move.topic)] == [b"value"]


def test_a_new_topic_gets_the_size_limit_of_the_brokers_at_the_source(move):
    brokers, limit = ConfigResource.all_brokers(), "5000000"
    move.callback(move.source.alter_configs, {brokers: {}})
    move.source.incremental_alter_configs({brokers: [ConfigChange("message.max.bytes", limit)]})
    assert move.copy()[::2] == (0, "")
    assert move.option(move.destination, "max.message.bytes") == limit


def test_a_delayed_record_that_was_delivered_is_not_missing(move):
    delayed = delay_topic_of(move.topic)
    move.producer.send_later(move.topic, b"delivered", delay_s=0.4)
    move.producer.flush()
    move.source.alter_group_offsets(delayed, {(delayed, 0): 1})
    assert move.copy()[::2] == (0, "")
