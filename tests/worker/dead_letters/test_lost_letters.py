"""A power failure loses dead letters and keeps the resend log; new letters get their offsets."""

import pytest

from minikafka.tasks.admin.admin import QueueAdmin
from minikafka.tasks.formats.names import TASK_PREFIX, owned_by
from minikafka.transport.connector import PLAINTEXT
from minikafka.worker.dead_letters import resending, topic
from minikafka.worker.dead_letters.resent_letters import ResentLetters

from ...support.dead_letters import Shop, listed, new_shop
from ...support.power_failure import lose_records
from ...support.waiting import DEADLINE_MS


@pytest.fixture
def shop(broker) -> Shop:
    return new_shop(broker.bootstrap_servers)


def begin_epoch(broker, shop: Shop) -> None:
    """Restart the broker in a new leader epoch, with all its letters."""
    lose_records(broker, shop.dead, first=1 << 62)


async def test_a_letter_at_the_offset_of_a_lost_one_is_resent_once(broker, shop):
    shop.fail([b"kept"])
    shop.fail([b"lost"])
    assert await shop.letters.resend() == (2, 0)
    lose_records(broker, shop.dead, first=1)
    shop.fail([b"new"])
    assert await listed(shop) == [(b"kept", True), (b"new", False)]
    assert await shop.letters.resend() == (1, 1)
    begin_epoch(broker, shop)
    assert await shop.letters.resend() == (0, 2)
    assert shop.values() == [b"kept", b"lost", b"new"]


async def test_a_new_epoch_without_a_loss_repeats_no_letter(broker, shop):
    shop.fail([b"purged", b"first"])
    begin_epoch(broker, shop)
    shop.fail([b"second"])
    assert await shop.letters.resend() == (3, 0)  # One batch, with letters of two epochs.
    with broker.faults.delay("OffsetForLeaderEpoch", delay_ms=1) as requests:
        assert await shop.letters.resend() == (0, 3)
        assert requests.fired == 0
    begin_epoch(broker, shop)
    async with shop.admin() as admin:
        await admin.delete_records({(shop.dead, 0): 1})
    assert await shop.letters.resend() == (0, 2)


async def test_a_letter_that_is_newer_than_the_metadata_is_resent_once(broker, shop, monkeypatch):
    async with shop.admin() as admin:
        [stale] = await admin.describe_topics([shop.dead])
    begin_epoch(broker, shop)
    shop.fail([b"a"])
    with monkeypatch.context() as patch:
        patch.setattr(topic, "ResentLetters", lambda _, session: ResentLetters(stale, session))
        assert await shop.letters.resend() == (1, 0)
    assert await shop.letters.resend() == (0, 1)


async def test_the_claim_of_a_crashed_run_covers_only_the_letters_that_were_kept(
    broker, shop, monkeypatch
):
    shop.fail([b"kept"])
    shop.fail([b"lost"])
    write = resending._write

    async def crash(*arguments):
        await write(*arguments)
        raise ConnectionAbortedError

    with monkeypatch.context() as patch:
        patch.setattr(resending, "_write", crash)
        with pytest.raises(ConnectionAbortedError):
            await shop.letters.resend()
    lose_records(broker, shop.dead, first=1)
    shop.fail([b"new"])
    assert await listed(shop) == [(b"kept", True), (b"new", False)]
    monkeypatch.setattr(resending, "CLAIM_S", 0)
    assert await shop.letters.resend() == (1, 1)
    assert shop.values() == [b"kept", b"lost", b"new"]


async def test_a_queue_admin_that_stays_open_counts_the_new_letter(broker):
    owned = owned_by(f"{TASK_PREFIX}mail")
    shop = Shop(broker.bootstrap_servers, owned.jobs, owned.letters)
    for name in shop.topic, shop.dead:
        broker.create_topic(name, 1)
    shop.fail([b"lost"])
    await shop.letters.resend()
    options = {"connector": PLAINTEXT, "request_timeout_ms": DEADLINE_MS}
    async with QueueAdmin(bootstrap_servers=shop.servers, **options) as admin:
        assert (await admin.describe_queue(shop.topic, 0)).dead == 0
        lose_records(broker, shop.dead)
        shop.fail([b"new"])
        assert (await admin.describe_queue(shop.topic, 0)).dead == 1
