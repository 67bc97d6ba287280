"""Consumer groups (KIP-848) and share groups in the web UI."""

from unittest.mock import AsyncMock

from minikafka import Consumer, ShareConsumer, TopicPartition
from minikafka.client.admin import GroupDescription, GroupMember
from minikafka.client.administration.positions import Position
from minikafka.client.cluster import PartitionOffsets
from minikafka.client.errors import KafkaTimeout
from minikafka.ui import groups
from minikafka.ui.group_rows import described_group


async def test_a_consumer_group_is_described_reset_and_deleted(page, shared_broker):
    await page.request("POST", "/api/topics", {"name": "bills", "partitions": 1})
    await page.request("POST", "/api/topics/bills/messages", {})
    path = "/api/groups/payers"
    async with Consumer(
        "bills",
        group_id="payers",
        group_protocol="consumer",
        bootstrap_servers=shared_broker.bootstrap_servers,
        auto_offset_reset="earliest",
    ) as consumer:
        await consumer.getone()
        group = await page.get(path)
        (member,) = group["members"]
        assert (group["type"], group["assignor"]) == ("consumer", "uniform")
        assert group["epoch"] == group["assignment_epoch"] == member["epoch"] == 2
        assert member["assignment"] == member["target"] == [["bills", 0]]
        assert (await page.request("DELETE", path)).status == 400
    await page.request("POST", f"{path}/offsets", {"to": "beginning"})
    (listed,) = await page.get("/api/topics/bills/groups")
    assert (listed["type"], listed["lag"]) == ("consumer", 1)
    assert (await page.request("DELETE", path)).status == 200
    assert (await page.request("GET", path)).status == 404


def test_a_moving_partition_has_its_target_even_without_an_owner():
    first, second = TopicPartition("t", 0), TopicPartition("t", 1)
    members = (
        GroupMember("a", None, "old", "", (), (first,), "consumer", 2, ()),
        GroupMember("b", None, "new", "", (), (), "consumer", 3, (first, second)),
    )
    group = GroupDescription("g", "Reconciling", "consumer", "", None, members, "consumer", 3, 3)
    rows = described_group("g", group, {}, {}, ())["partitions"]
    assert [(each["member_ids"], each["target_id"]) for each in rows] == [(["a"], "b"), ([], "b")]


def test_deleted_records_do_not_count_as_without_a_commit():
    name = TopicPartition("t", 0)
    ends = {name: PartitionOffsets(start=9, high_watermark=12, end=14)}
    (row,) = described_group("g", None, {name: Position()}, ends, ())["partitions"]
    assert (row["lag"], row["without_commit"]) == (None, 3)


async def test_a_share_group_is_configured_described_reset_and_deleted(
    page, shared_broker, monkeypatch
):
    await page.request("POST", "/api/topics", {"name": "parcels", "partitions": 1})
    for _ in range(3):
        await page.request("POST", "/api/topics/parcels/messages", {})
    path, configs = "/api/groups/packers", "/api/configs/group/packers"
    await page.request("PATCH", configs, {"share.auto.offset.reset": "earliest"})
    assert [each["value"] for each in await page.get(configs) if not each["is_default"]] == [
        "earliest"
    ]
    async with ShareConsumer(
        "parcels",
        group_id="packers",
        bootstrap_servers=shared_broker.bootstrap_servers,
        acknowledgement_mode="explicit",
    ) as consumer:
        _, second, _ = [await consumer.getone() for _ in range(3)]
        await consumer.acknowledge(second)
        (group,) = await page.get("/api/topics/parcels/partitions/0/groups")
        (member,), (row,) = group["members"], group["partitions"]
        assert (group["type"], row["offset"], row["end"], row["lag"]) == ("share", 0, 3, 2)
        window = row["window"]
        assert (window["end_offset"], window["in_flight"], window["max_size"]) == (3, 2, 2000)
        assert [(run["state"], run["member_id"]) for run in window["runs"]] == [
            ("acquired", member["member_id"]),
            ("acknowledged", ""),
            ("acquired", member["member_id"]),
        ]
        assert (await page.request("POST", f"{path}/offsets", {"to": "end"})).status == 400
    assert f"member {member['name']!r}" in shared_broker.log

    _, plan = await page.request("POST", f"{path}/offsets", {"to": "offset", "value": 2})
    assert [(each["before"], each["after"]) for each in plan["partitions"]] == [(0, 2)]
    (listed,) = await page.get("/api/topics/parcels/groups")
    assert (listed["type"], listed["lag"]) == ("share", 1)
    with monkeypatch.context() as patch:
        patch.setattr(groups, "read_positions", AsyncMock(side_effect=KafkaTimeout("no answer")))
        (old,) = await page.wait_for("/api/topics/parcels/groups", lambda rows: "is_old" in rows[0])
    assert old["lag"] is None
    assert (await page.request("DELETE", path)).status == 200
    assert (await page.request("GET", path)).status == 404
