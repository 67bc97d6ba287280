"""The AdminClient sets, describes and deletes users. tests/kafka repeats this with Kafka."""

from pathlib import Path

import pytest

from minikafka import ErrorCode

from .administering import administering, code_of

SHA_256, SHA_512 = "SCRAM-SHA-256", "SCRAM-SHA-512"


async def test_users_are_set_and_deleted_and_outlast_a_restart(tmp_path: Path) -> None:
    async with administering(tmp_path) as admin:
        for name in ("carol", "bob", "alice"):
            await admin.set_user(name, "pässword")
        await admin.set_user("bob", "other", mechanisms=[SHA_512], iterations=5000)
        await admin.delete_user("carol")
    async with administering(tmp_path) as admin:
        assert await admin.describe_users() == {
            "alice": {SHA_256: 4096, SHA_512: 4096},
            "bob": {SHA_512: 5000},
        }
        assert [*await admin.describe_users(["bob", "bob"])] == ["bob"]
        assert await admin.describe_users([]) == {}
        assert await code_of(admin.describe_users(["carol"])) is ErrorCode.RESOURCE_NOT_FOUND
        assert await code_of(admin.delete_user("carol")) is ErrorCode.RESOURCE_NOT_FOUND
        assert await code_of(admin.set_user("", "x")) is ErrorCode.UNACCEPTABLE_CREDENTIAL


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({"password": ""}, "empty"),
        ({"mechanisms": []}, "mechanisms"),
        ({"mechanisms": SHA_256}, "mechanisms"),
        ({"mechanisms": ["PLAIN"]}, "PLAIN"),
        ({"iterations": 4095}, "4095"),
    ],
)
async def test_invalid_arguments_are_refused(admin, options, cause) -> None:
    with pytest.raises(ValueError, match=cause):
        await admin.set_user("alice", **{"password": "x"} | options)
