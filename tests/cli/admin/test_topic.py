"""`minikafka topic` and `cluster-info` against a real broker."""

import json

import pytest

from minikafka import AdminClient, TopicPartition
from minikafka.client.network.metadata import PartitionInfo, TopicInfo
from minikafka.sync import Producer
from minikafka.testing.broker import Broker

from ...support.commands import Command

pytestmark = pytest.mark.slow


def test_a_topic_is_created_listed_described_and_deleted(on_broker: Command) -> None:
    outcome = on_broker(
        "topic", "create", "life", "--partitions", "3", "-c", "retention.ms=3600000"
    )
    assert outcome == (0, "created topic life\n", "")
    rows = [json.loads(line) for line in on_broker("topic", "list", "-o", "json").out.splitlines()]
    assert {"topic": "life", "partitions": 3, "replication_factor": 1} in rows
    described = on_broker("topic", "describe", "life", "-o", "json").out.splitlines()
    assert [json.loads(line) for line in described] == [
        {
            "topic": "life",
            "partition": index,
            "leader": 1,
            "replicas": [1],
            "in_sync_replicas": [1],
            "start_offset": 0,
            "end_offset": 0,
            "configs": {"retention.ms": "3600000"},
        }
        for index in range(3)
    ]
    assert on_broker("topic", "delete", "life") == (0, "deleted topic life\n", "")
    assert "life" not in on_broker("topic", "list").out


def test_a_table_has_a_heading_and_a_line_for_each_row(on_broker: Command) -> None:
    on_broker("topic", "create", "table", "--partitions", "2")
    header, *rows = on_broker("topic", "describe", "table").out.splitlines()
    assert header.split()[:4] == ["TOPIC", "PARTITION", "LEADER", "REPLICAS"]
    assert [row.split() for row in rows] == [
        ["table", "0", "1", "1", "1", "0", "0"],
        ["table", "1", "1", "1", "1", "0", "0"],
    ]


def test_segments_are_described(on_broker: Command, shared_broker: Broker) -> None:
    on_broker("topic", "create", "parts", "--partitions", "2", "-c", "segment.bytes=100")
    for number in range(3):
        shared_broker.produce("parts", b"line %d of some length" % number, partition=0)
    described = on_broker("topic", "describe", "parts", "--segments", "-o", "json").out
    first, second = (json.loads(line) for line in described.splitlines())
    assert [each["base_offset"] for each in first["segments"]] == [0, 1, 2]
    assert [each["record_count"] for each in first["segments"]] == [1, 1, 1]
    assert [each["name"] for each in second["segments"]] == [f"{0:020d}.log"]
    _, table = on_broker("topic", "describe", "parts", "--segments").out.split("\n\n")
    header, *rows = table.splitlines()
    assert header.split()[:4] == ["TOPIC", "PARTITION", "BASE", "OFFSET"]
    assert [row.split()[:5] for row in rows] == [
        ["parts", "0", "0", "1", "1"],
        ["parts", "0", "1", "2", "1"],
        ["parts", "0", "2", "3", "1"],
        ["parts", "1", "0", "0", "0"],
    ]


def test_segments_need_a_minikafka_broker(
    on_broker: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_broker("topic", "create", "opaque")
    monkeypatch.setattr("minikafka.client.network.control_plane.CONTROL_LISTENER", "no.such.config")
    outcome = on_broker("topic", "describe", "opaque", "--segments")
    assert (outcome.status, outcome.out) == (1, "")
    assert "broker 1 " in outcome.err
    assert outcome.err.count("\n") == 1


def test_describe_shows_altered_options(on_broker: Command) -> None:
    on_broker("topic", "create", "grown", "-c", "segment.ms=700")
    altered = on_broker(
        *("topic", "alter", "grown", "--partitions", "2"),
        *("-c", "retention.ms=5", "--delete-config", "segment.ms"),
    )
    assert (altered.status, altered.out) == (0, "altered topic grown\n")
    assert "auto.offset.reset" in altered.err
    assert on_broker("topic", "alter", "grown", "-c", "retention.ms=5").err == ""
    setting, header, *rows = on_broker("topic", "describe", "grown").out.splitlines()
    assert setting == "grown: retention.ms=5"
    assert header.startswith("TOPIC")
    assert len(rows) == 2


def test_a_compacted_topic_with_records_gets_partitions_only_on_request(
    on_broker: Command, tmp_path
) -> None:
    def alter(count: int, *options: str):
        return on_broker("topic", "alter", "keyed-rows", "--partitions", str(count), *options)

    (file := tmp_path / "rows").write_text("value\n")
    on_broker("topic", "create", "keyed-rows", "--partitions", "1", "-c", "cleanup.policy=compact")
    assert alter(2).status == 0
    on_broker("produce", "keyed-rows", "--key", "k", "--file", str(file))
    refused = alter(3, "-c", "segment.ms=700")
    assert refused.status == 1
    assert "--allow-moved-keys" in refused.err
    described = on_broker("topic", "describe", "keyed-rows", "-o", "json").out.splitlines()
    assert [json.loads(each)["configs"] for each in described] == [
        {"cleanup.policy": "compact"}
    ] * 2
    assert alter(3, "--allow-moved-keys", "--delete-config", "cleanup.policy").status == 0
    assert alter(4, "-c", "cleanup.policy=compact,delete").status == 1
    assert alter(4).status == 0


def test_a_rejected_alteration_changes_nothing(on_broker: Command) -> None:
    on_broker("topic", "create", "stays", "--partitions", "2")
    for arguments, sentence in (
        (("--partitions", "1", "-c", "retention.ms=5"), "topic 'stays'"),
        (("-c", "retention.ms=soon"), "retention.ms"),
        (("-c", "retention.ms=5", "-c", "retention.m=5"), "retention.m"),
    ):
        outcome = on_broker("topic", "alter", "stays", *arguments)
        assert (outcome.status, outcome.err.count("\n")) == (1, 1)
        assert sentence in outcome.err
    described = on_broker("topic", "describe", "stays", "-o", "json").out.splitlines()
    assert [json.loads(line)["configs"] for line in described] == [{}, {}]


def test_an_existing_topic_is_not_created_again(on_broker: Command) -> None:
    on_broker("topic", "create", "twice")
    outcome = on_broker("topic", "create", "twice")
    assert outcome.status == 1
    assert "topic 'twice'" in outcome.err
    assert "`minikafka topic alter`" in outcome.err


def names(on_broker: Command) -> list[str]:
    """Return the topics of a broker that other tests use as well."""
    return [line.split()[0] for line in on_broker("topic", "list").out.splitlines()]


def test_an_invalid_option_is_rejected_by_name(on_broker: Command) -> None:
    outcome = on_broker("topic", "create", "wrong", "-c", "retention.m=1")
    assert outcome.status == 1
    assert "retention.m" in outcome.err
    assert "wrong" not in names(on_broker)


def test_an_unknown_topic_is_status_1(on_broker: Command) -> None:
    for command, *options in (
        ("topic describe",),
        ("topic delete",),
        ("topic alter", "-c", "retention.ms=5"),
        ("consume", "--exit-at-end"),
    ):
        outcome = on_broker(*command.split(), "nowhere", *options)
        assert outcome.status == 1
        assert "'nowhere'" in outcome.err
        assert outcome.err.count("\n") == 1
    assert "nowhere" not in names(on_broker)


def test_elect_changes_nothing_if_all_leaders_are_preferred(on_broker: Command) -> None:
    on_broker("topic", "create", "led", "--partitions", "2")
    outcome = on_broker("topic", "elect", "led", "--partition", "1")
    assert outcome == (0, "no partition needs a new leader\n", "")
    assert on_broker("topic", "elect", "led", "--unclean", "-o", "json") == (0, "", "")
    outcome = on_broker("topic", "elect", "led", "--partition", "7")
    assert outcome.status == 1
    assert "partition led-7" in outcome.err


@pytest.mark.parametrize("options", [[], ["--unclean"]])
def test_elect_shows_the_new_leader_although_the_asked_broker_first_names_the_old_one(
    on_broker: Command, monkeypatch: pytest.MonkeyPatch, options: list[str]
) -> None:
    described = iter([-1, -1, 1])  # The first one is before the election.

    async def describe_topics(*_: object) -> list[TopicInfo]:
        partition = PartitionInfo(0, next(described), 5, replicas=(1, 2), in_sync_replicas=())
        return [TopicInfo.of("led", bytes(16), False, [partition])]

    async def elect_leaders(*_: object) -> list[TopicPartition]:
        return [TopicPartition("led", 0)]

    monkeypatch.setattr(AdminClient, "describe_topics", describe_topics)
    monkeypatch.setattr(AdminClient, "elect_leaders", elect_leaders)
    outcome = on_broker("topic", "elect", "led", "-o", "json", *options)
    assert json.loads(outcome.out) == {"topic": "led", "partition": 0, "leader": 1}


def test_reassign_changes_nothing_if_partitions_are_balanced(on_broker: Command) -> None:
    on_broker("topic", "create", "placed")
    outcome = on_broker("topic", "reassign", "placed", "--brokers", "1")
    assert outcome == (0, "the partitions are already spread evenly\n", "")
    assert on_broker("topic", "reassign", "placed", "--cancel") == (
        0,
        "found no reassignment to cancel\n",
        "",
    )
    outcome = on_broker("topic", "reassign", "--all", "--brokers", "1,9")
    assert outcome == (1, "", "minikafka: unavailable brokers: 9; available brokers: 1\n")


def test_the_quorum_of_a_single_node_is_the_node(on_broker: Command) -> None:
    info = json.loads(on_broker("cluster-info", "--quorum", "-o", "json").out)
    (node,) = info["quorum"]["nodes"]
    assert (node["node"], node["role"], node["lag"]) == (1, "leader", 0)
    table = on_broker("cluster-info", "--quorum").out
    assert "quorum: node 1 leads in epoch " in table


def test_cluster_info_names_the_broker_and_the_controller(
    on_broker: Command, shared_broker: Broker
) -> None:
    info = json.loads(on_broker("cluster-info", "-o", "json").out)
    broker = {"broker": 1, "host": "127.0.0.1", "port": shared_broker.port, "rack": None}
    assert info["brokers"] == [broker | {"is_controller": True}]
    assert info["controller_id"] == 1
    assert info["under_replicated"] == []
    table = on_broker("cluster-info").out
    assert f"cluster {info['cluster_id']}" in table
    assert str(shared_broker.port) in table


def test_cluster_info_counts_internal_topics_separately(minikafka: Command) -> None:
    with Broker("-c", "offsets.topic.num.partitions=5") as broker:
        broker.create_topic("orders", partitions=2)
        server = ("-b", broker.bootstrap_servers)
        assert "internal" not in minikafka("cluster-info", *server).out
        minikafka("group", "describe", "none", *server)  # Creates the internal topic.
        table = minikafka("cluster-info", *server).out
        assert "\ntopics: 1, partitions: 2\ninternal topics: 1, partitions: 5\n" in table
        info = json.loads(minikafka("cluster-info", "-o", "json", *server).out)
        assert (info["topics"], info["partitions"]) == (2, 7)
        assert (info["internal_topics"], info["internal_partitions"]) == (1, 5)


def test_no_topic_is_deleted_if_one_does_not_exist(on_broker: Command) -> None:
    for name in ("kept", "kept-too"):
        assert on_broker("topic", "create", name).status == 0
    outcome = on_broker("topic", "delete", "kept", "missing", "kept-too")
    assert outcome.status == 1
    assert "'missing'" in outcome.err
    assert {"kept", "kept-too"} <= set(on_broker("topic", "list").out.split())


def test_an_unknown_option_cannot_be_reset(on_broker: Command) -> None:
    assert on_broker("topic", "create", "resets").status == 0
    outcome = on_broker("topic", "alter", "resets", "--delete-config", "retenton.ms")
    assert outcome.status == 1
    assert "mean 'retention.ms'" in outcome.err


@pytest.mark.parametrize("topic", ["minikafka-queue.mail.done", "dlq.minikafka-queue.mail"])
def test_jobs_that_have_ended_may_expire_without_a_warning(on_broker: Command, topic: str) -> None:
    assert on_broker("topic", "create", topic, "-c", "retention.ms=5000").err == ""


def test_delete_also_deletes_the_delayed_records(on_broker, shared_broker) -> None:
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for name in "postponed", "postponed-too":
            on_broker("topic", "create", name)
            producer.send_later(name, b"old", delay_s=3600).result()
    deleted = on_broker("topic", "delete", "postponed")
    assert deleted[:2] == (0, "deleted topic postponed\n")
    listed = on_broker("topic", "list", "--internal").out.split()
    assert sorted(each for each in listed if "postponed" in each) == [
        "minikafka-delay.postponed-too",
        "postponed-too",
    ]
