"""The metrics of all kinds of group, and those with the names of kafka_exporter."""

import asyncio

from minikafka import AdminClient, ConfigResource, Consumer, NewTopic, Producer, ShareConsumer
from minikafka.broker.metrics import other_leaders
from minikafka.hosting.addresses import format_address
from minikafka.protocol.api.share_acknowledge import ACCEPT, REJECT, RELEASE, RENEW

from ...support.waiting import until
from ..clusters import Cluster
from ..in_process import SetClock, batch_of, serving
from ..share.member import FEW, Queue
from .pages import Samples, samples_of

COORDINATOR = "kafka_server_groupcoordinatormetrics_"
SHARE = {"group": "workers", "topic": "jobs", "partition": "0"}


async def test_the_records_of_a_share_group_are_counted_by_their_fate(tmp_path):
    clock, options = SetClock(), {"errors_deadletterqueue_auto_create_topics_enable": True, **FEW}
    async with serving(tmp_path / "node", clock=clock, metrics="127.0.0.1:0", **options) as node:
        queue = await Queue.create(node)
        await queue.configure(errors_deadletterqueue_topic_name="dlq.jobs")
        for age_s in (90, 80, 70, 60, 50, 40, 30):
            await node.produce("jobs", batch_of(timestamps=(clock.now - age_s * 1000,)))
        member = await queue.member("worker")
        assert await member.take(max_records=6) == [(0, 5, 1)]
        assert not await member.ack(
            (0, 4, ACCEPT, RENEW, ACCEPT, REJECT, RELEASE), is_renew_ack=True
        )
        await queue.stored()
        busy = await samples_of(node.node)
        share = queue.shares.find(queue.key)
        share.window.expire(share.window.deadline_ms() + 3_600_000)
        await member.client.close()
        await until(lambda: not list(queue.shares))
        idle = await samples_of(node.node)
    name = "kafka_server_sharegroupmetrics_recordacknowledgements_total"
    kinds = ("Accept", "Release", "Reject", "Renew")
    assert [busy.value(name, acktype=each, **SHARE) for each in kinds] == [2, 1, 1, 1]
    expected = {
        "kafka_sharegroup_start_offset": 1,
        "kafka_sharegroup_lag": 4,
        "kafka_sharegroup_lag_seconds": 80,
        "kafka_sharegroup_deliveries_total": 6,
        "kafka_sharegroup_given_up_records_total": 1,
        "kafka_server_sharegroupmetrics_deadletterqueuerecordcount_total": 1,
    }
    for samples in (busy, idle):
        assert {name: samples.value(name, **SHARE) for name in expected} == expected
    assert busy.value("kafka_sharegroup_locked_records", **SHARE) == 2
    assert busy.value("kafka_server_sharepartitionmetrics_inflightmessagecount", **SHARE) == 5
    assert (
        idle.value("kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total", **SHARE) == 2
    )
    assert [each.value("kafka_sharegroup_sessions") for each in (busy, idle)] == [1, 0]


def values(pages: list[Samples], name: str, **wanted: str) -> list[float]:
    """Return the samples of all nodes that have these labels, sorted."""
    return sorted(
        page.value(name, **labels)
        for page in pages
        for labels in page.labels_of(name)
        if wanted.items() <= labels.items()
    )


async def test_the_nodes_of_a_cluster_report_each_group_and_partition_once(tmp_path, monkeypatch):
    monkeypatch.setattr(other_leaders, "TIMEOUT_MS", 60_000)
    nodes = Cluster(tmp_path, metrics="127.0.0.1:0", offsets_topic_num_partitions=3, **FEW)
    await nodes.start(1, 2, 3)
    where = {"bootstrap_servers": format_address(*nodes.nodes[1].client_address)}
    reading = {"auto_offset_reset": "earliest", "enable_auto_commit": False, **where}
    async with AdminClient(**where) as admin, Producer(**where) as producer:
        earliest = {"share.auto.offset.reset": "earliest"}
        await admin.alter_configs({ConfigResource.group("share"): earliest})
        await admin.create_topics([NewTopic("orders", 3, 2)])
        for _ in range(3):
            await producer.send_and_wait("orders", b"apples", partition=0)
    async with (
        Consumer("orders", group_id="classic", **reading) as classic,
        Consumer("orders", group_id="consumer", group_protocol="consumer", **reading) as consumer,
        ShareConsumer(
            "orders", group_id="share", acknowledgement_mode="explicit", **where
        ) as share,
    ):
        *_, record = await asyncio.gather(classic.getone(), consumer.getone(), share.getone())
        await asyncio.gather(consumer.commit(), share.acknowledge(record))
        pages = [await samples_of(node) for node in nodes.nodes.values()]
    await nodes.stop()
    for kind in ("classic", "consumer", "share"):
        assert values(pages, f"{COORDINATOR}group_count", protocol=kind, state="Stable") == [
            0,
            0,
            1,
        ]
        assert values(pages, "kafka_consumergroup_members", consumergroup=kind) == [1]
    assert sum(values(pages, f"{COORDINATOR}group_count")) == 3
    for name in ("group_completed_", "consumer_group_", ""):
        assert sum(values(pages, f"{COORDINATOR}{name}rebalance_count_total")) >= 1
    assert values(pages, "kafka_sharegroup_lag", partition="0") == [2]
    assert values(pages, "kafka_brokers") == [3]
    expected = {
        "kafka_consumergroup_lag_sum": [2],
        "kafka_consumergroup_current_offset_sum": [1],
        "kafka_topic_partitions": [3],
        "kafka_topic_partition_current_offset": [0, 0, 3],
        "kafka_topic_partition_oldest_offset": [0, 0, 0],
        "kafka_topic_partition_leader": [1, 2, 3],
        "kafka_topic_partition_leader_is_preferred": [1, 1, 1],
        "kafka_topic_partition_replicas": [2, 2, 2],
        "kafka_topic_partition_in_sync_replica": [2, 2, 2],
        "kafka_topic_partition_under_replicated_partition": [0, 0, 0],
        "kafka_cluster_partition_underminisr": [0, 0, 0],
    }
    assert {name: values(pages, name, topic="orders") for name in expected} == expected
