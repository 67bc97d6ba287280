"""The metrics of a node that is in use."""

from functools import partial

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.metrics import families, node_metrics
from minikafka.broker.metrics.node_metrics import EventLoopLoad
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest, DeleteTopicsRequestTopic

from ...support.certificates import identity
from ..handlers.with_acls import with_acls
from ..in_process import batch_of, produce_request, serving
from .pages import commit, samples_of, use_share_group

TOPIC = "kafka_server_brokertopicmetrics_"
"""The beginning of the names of metrics that exist for each topic."""


async def test_records_and_bytes_are_counted_by_topic_and_in_total(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        for topic in ("orders", "fruit"):
            await node.create(topic)
        batch = batch_of(b"one", b"two")
        size_bytes = len(batch)
        await node.produce("orders", batch)
        await node.produce("fruit", batch_of(b"one"))
        await node.fetch("orders", 0)
        samples = await samples_of(node.node)
    assert samples.value(f"{TOPIC}messagesin_total", topic="orders") == 2
    assert samples.value(f"{TOPIC}messagesin_total", topic="fruit") == 1
    assert samples.value(f"{TOPIC}messagesin_total") == 3
    assert samples.value(f"{TOPIC}bytesin_total", topic="orders") == size_bytes
    assert samples.value(f"{TOPIC}bytesout_total", topic="orders") == size_bytes
    assert samples.value(f"{TOPIC}bytesout_total", topic="fruit") == 0


async def test_refused_batches_are_counted(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        await node.create("orders", max_message_bytes="100")
        assert (await node.produce("orders", batch_of(b"x" * 200))).error_code
        samples = await samples_of(node.node)
    assert samples.value(f"{TOPIC}failedproducerequests_total", topic="orders") == 1
    assert samples.value(f"{TOPIC}messagesin_total", topic="orders") == 0


async def test_totals_still_contain_a_deleted_topic(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        await node.create("orders")
        await node.produce("orders", batch_of())
        topic = DeleteTopicsRequestTopic(name="orders")
        await node.call(DeleteTopicsRequest(topics=[topic], timeout_ms=5000), 6)
        samples = await samples_of(node.node)
    assert samples.value(f"{TOPIC}messagesin_total") == 1
    with pytest.raises(ValueError, match="not enough values"):
        samples.value(f"{TOPIC}messagesin_total", topic="orders")


async def test_a_standalone_node_leads_all_partitions_and_is_the_controller(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        await node.create("orders", 3)
        samples = await samples_of(node.node)
    assert samples.value("kafka_server_replicamanager_leadercount") == 3
    assert samples.value("kafka_server_replicamanager_underreplicatedpartitions") == 0
    assert samples.value("kafka_controller_kafkacontroller_activecontrollercount") == 1
    assert samples.value("kafka_controller_kafkacontroller_globalpartitioncount") == 3
    assert samples.value("kafka_log_log_logendoffset", topic="orders", partition="2") == 0
    assert samples.value("kafka_server_kafkaserver_brokerstate") == 3


async def test_requests_are_counted_and_timed_by_api(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        await node.create("orders")
        for _ in range(3):  # From the second on without decoding.
            await node.produce("orders", batch_of())
        samples = await samples_of(node.node)
    requests, times = (
        "kafka_network_requestmetrics_requests",
        "kafka_network_requestmetrics_totaltimems",
    )
    assert samples.value(f"{requests}_total", request="Produce", version="9") == 3
    assert samples.value(f"{times}_count", request="Produce") == 3
    p99_ms = samples.value(times, request="Produce", quantile="0.99")
    assert 0 < p99_ms < samples.value(f"{times}_sum", request="Produce") * 1.3
    assert samples.value("kafka_log_logflushstats_logflushrateandtimems_count") >= 3


async def test_every_metric_has_samples(tmp_path):
    (tmp_path / "user").write_text("alice:password")
    (tmp_path / "node.pem").write_text("".join(identity()))
    options = {
        "metrics": "127.0.0.1:0",
        "listen": BrokerConfig().listen,
        "controller_listen": "",
        "listeners": "PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0",
        "ssl_keystore_location": str(tmp_path / "node.pem"),
        "sasl_first_user_file": str(tmp_path / "user"),
    }
    async with with_acls(tmp_path / "node", **options) as guarded:
        node, stranger = guarded.served, await guarded.connect("User:stranger")
        await stranger.call(produce_request("orders", batch_of()), 9)
        await node.create("orders")
        await node.produce("orders", batch_of())
        await commit(node, "watchers", "orders", 0)
        await use_share_group(node)
        samples = await samples_of(node.node)
    missing = {each.name.removesuffix("_total") for each in families.all_families()}
    assert not missing - {*samples.families}
    assert samples.value(families.DENIALS.name, operation="write", resource_type="topic") == 1


def test_the_event_loop_is_idle_while_it_uses_no_processor(monkeypatch):
    times = {"stopwatch_s": 100.0, "thread_cpu_s": 7.0}
    for name in times:
        monkeypatch.setattr(node_metrics, name, partial(times.__getitem__, name))
    load = EventLoopLoad()
    times |= {"stopwatch_s": 110.0, "thread_cpu_s": 9.0}
    assert load.idle_share() == 0.8
    times |= {"stopwatch_s": 110.5, "thread_cpu_s": 9.5}
    assert load.idle_share() == 0.8, "the time since the last call is too short"
