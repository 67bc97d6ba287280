"""Changes that a page makes to a real node, and those that are refused."""

from urllib.parse import quote

import pytest

from minikafka import AdminClient, Consumer, OffsetAndMetadata, TopicPartition
from minikafka.ui.guard import TOKEN_HEADER


async def test_a_topic_is_created_filled_and_deleted(page):
    body = {"name": "made", "partitions": 2, "configs": {"retention.ms": "5000"}}
    assert await page.request("POST", "/api/topics", body) == (200, {"name": "made"})
    record = {
        "key": {"text": "k"},
        "value": {"base64": "/wA="},
        "headers": [["trace", {"text": "1"}], ["none", None]],
        "partition": 1,
    }
    written = await page.request("POST", "/api/topics/made/messages", record)
    assert written == (200, {"partition": 1, "offset": 0, "leader_epoch": 0})
    (message,) = (await page.get("/api/topics/made/messages"))["messages"]
    assert {name: message[name] for name in record} == record

    quick = {"value": {"text": "x"}, "partition": 1, "acks": 1}
    written = await page.request("POST", "/api/topics/made/messages", quick)
    assert written == (200, {"partition": 1, "offset": 1, "leader_epoch": 0})

    changes = {"retention.ms": None, "max.message.bytes": "2000"}
    assert (await page.request("PATCH", "/api/configs/topic/made", changes)).status == 200
    configs = {each["name"]: each for each in await page.get("/api/configs/topic/made")}
    assert configs["retention.ms"]["is_default"]
    assert configs["max.message.bytes"]["value"] == "2000"

    assert (await page.request("DELETE", "/api/topics/made")).status == 200
    assert await page.request("POST", "/api/topics/made/messages", quick) == (
        404,
        {"error": "the cluster has no topic 'made'", "code": "UNKNOWN_TOPIC_OR_PARTITION"},
    )
    assert "made" not in [each["name"] for each in await page.get("/api/topics")]


async def test_offsets_of_a_group_are_reset(page, shared_broker):
    bootstrap = shared_broker.bootstrap_servers
    await page.request("POST", "/api/topics", {"name": "read", "partitions": 1})
    for text in "abc":
        await page.request("POST", "/api/topics/read/messages", {"value": {"text": text}})
    async with Consumer(
        "read", group_id="readers", bootstrap_servers=bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        await consumer.commit(await consumer.getone())
        group = await page.get("/api/groups/readers")
        (member,) = group["members"]
        assert member["assignment"] == [["read", 0]]
        assert group["partitions"][0]["member_ids"] == [member["member_id"]]
        status, value = await page.request(
            "POST", "/api/groups/readers/offsets", {"to": "beginning"}
        )
        assert status == 400, value

    async def reset(**body):
        status, value = await page.request("POST", "/api/groups/readers/offsets", body)
        assert status == 200, value
        (row,) = value["partitions"]
        return row["before"], row["after"]

    assert await reset(to="end", dry_run=True) == (1, 3)
    assert await reset(to="offset", value=2) == (1, 2)
    assert await reset(to="timestamp", value=0, topic="read", partition=0) == (2, 0)
    (row,) = (await page.get("/api/groups/readers"))["partitions"]
    assert (row["offset"], row["end"], row["lag"]) == (0, 3, 3)
    states = {each["group_id"]: each["state"] for each in await page.get("/api/groups")}
    assert states["readers"] == "Empty"


async def test_a_reset_leaves_out_the_offsets_of_deleted_topics(page, monkeypatch):
    async def committed(admin, group):
        return {TopicPartition(name, 0): OffsetAndMetadata(7) for name in ("kept", "deleted")}

    await page.request("POST", "/api/topics", {"name": "kept", "partitions": 1})
    monkeypatch.setattr(AdminClient, "list_group_offsets", committed)
    status, value = await page.request("POST", "/api/groups/outlasting/offsets", {"to": "end"})
    assert status == 200, value
    assert value["partitions"] == [{"topic": "kept", "partition": 0, "before": 7, "after": 0}]


async def test_names_may_have_special_characters(page):
    await page.request("POST", "/api/topics", {"name": "odd"})
    group = "a/b %23 그룹"
    path = f"/api/groups/{quote(group, safe='')}"
    body = {"to": "end", "topic": "odd"}
    assert (await page.request("POST", f"{path}/offsets", body)).status == 200
    assert (await page.get(path))["group_id"] == group


async def test_changes_without_the_token_are_refused(page, shared_broker):
    for token in ("", "guessed"):
        status, value = await page.request(
            "POST", "/api/topics", {"name": "forbidden"}, **{TOKEN_HEADER: token}
        )
        assert status == 403
        assert "token" in value["error"]
        cluster = await page.get("/api/cluster", **{TOKEN_HEADER: token})
        assert not cluster["can_write"]
    assert (await page.get("/api/cluster"))["can_write"]
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        assert "forbidden" not in await admin.list_topics()


async def test_a_deeply_nested_request_is_refused(page):
    headers = {TOKEN_HEADER: page.token, "Content-Type": "application/json"}
    async with page.session.post("/api/topics", data="[" * 100_000, headers=headers) as response:
        assert response.status == 400


@pytest.mark.parametrize(
    ("path", "body", "reason"),
    [
        ("/api/topics", {}, "'name' is missing"),
        ("/api/topics", [], "JSON object"),
        ("/api/topics", {"name": "x", "partitions": "2"}, "'partitions' must be of type int"),
        ("/api/topics", {"name": "x", "partitions": 0}, "'partitions' must be from 1 to"),
        ("/api/topics", {"name": "x", "partitions": 2**31}, "'partitions' must be from 1 to"),
        ("/api/topics", {"name": "a b"}, "a b"),
        ("/api/groups/x/offsets", {"partitions": [7]}, "a list of objects"),
        ("/api/topics", {"name": "x", "configs": {"retention.ms": 5}}, "must be a string"),
        ("/api/topics/x/messages", {"value": "text"}, "content must be"),
        ("/api/topics/x/messages", {"value": {"base64": "?"}}, "base64"),
        ("/api/topics/x/messages", {"headers": [{}]}, "a header must be"),
        ("/api/topics/x/messages", {"acks": 7}, 'acks must be "all", 1 or 0, not 7'),
        ("/api/groups/x/offsets", {"to": "yesterday"}, "yesterday"),
        ("/api/groups/x/offsets", {"to": "offset", "value": -1}, "negative"),
    ],
)
async def test_wrong_fields_are_named(page, path, body, reason):
    status, value = await page.request("POST", path, body)
    assert status == 400
    assert reason in value["error"]


async def test_only_a_plan_for_its_own_topic_deletes_records(page):
    await page.request("POST", "/api/topics", {"name": "planned", "partitions": 1})
    await page.request("POST", "/api/topics/planned/messages", {"value": {"text": "kept"}})
    path = "/api/topics/planned/delete-records"
    [plan] = (await page.request("POST", path, {"dry_run": True})).value["deletions"]
    for wrong, reason in (
        (None, "'deletions' is missing"),
        ([plan | {"topic": "other"}], "must be one of planned"),
        ([plan | {"offsets": [[0, 0, -1]]}], "3 numbers from 0"),
    ):
        status, value = await page.request("POST", path, {"deletions": wrong})
        assert (status, reason in value["error"]) == (400, True), value
    assert len((await page.get("/api/topics/planned/messages"))["messages"]) == 1


async def test_changes_that_would_lose_or_repeat_jobs_are_refused(page, shared_broker):
    name = "minikafka-queue.guarded"
    await page.request("POST", "/api/topics", {"name": name, "configs": {"retention.ms": "-1"}})
    configs, group = f"/api/configs/topic/{name}", f"/api/groups/{name}"
    planned = {"partitions": [{"topic": name, "partition": 0, "before": 1, "after": 0}]}
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        await admin.alter_group_offsets(name, {TopicPartition(name, 0): 1})
        for *request, reason in (
            ("PATCH", configs, {"retention.ms": "1000"}, "needs retention.ms=-1"),
            ("PATCH", configs, {"retention.ms": None}, "needs retention.ms=-1"),
            ("PATCH", configs, {"cleanup.policy": "compact"}, "needs cleanup.policy=delete"),
            ("DELETE", group, {}, "queue delete guarded"),
            ("POST", f"{group}/offsets", {"to": "end", "dry_run": True}, "queue purge guarded"),
            ("POST", f"{group}/offsets", planned, "queue purge guarded"),
        ):
            status, value = await page.request(*request)
            assert (status, reason in value.get("error", "")) == (400, True), value
        assert (await admin.list_group_offsets(name))[TopicPartition(name, 0)].offset == 1
    harmless = await page.request("PATCH", configs, {"retention.bytes": "-1"})
    assert harmless == (200, {"changed": ["retention.bytes"]})
