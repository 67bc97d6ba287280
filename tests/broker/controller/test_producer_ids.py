"""Producer ids: each is used once, and its block is committed before that."""

import asyncio
from pathlib import Path

from minikafka.broker.controller.producer_ids import PRODUCER_IDS_PER_BLOCK, ProducerIds
from minikafka.protocol.errors import ErrorCode

from ...support.controllers import controller_of
from ...support.waiting import until
from ..in_process import as_after_kill
from ..replica.unreliable_files import FULL, UnreliableFiles
from .members import Cluster, Member


async def test_ids_follow_each_other_within_a_block(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    ids = ProducerIds(cluster.controller, 1)
    given = [await ids.take() for _ in range(PRODUCER_IDS_PER_BLOCK + 5)]
    assert given[:-5] == [*range(given[0], given[0] + PRODUCER_IDS_PER_BLOCK)]
    assert given[-5] > given[-6] + 1


async def test_concurrent_requests_share_one_block(tmp_path: Path) -> None:
    controller = (await Cluster.begin(tmp_path)).controller
    before = controller.end_offset
    ids = ProducerIds(controller, 1)
    given = await asyncio.gather(*[ids.take() for _ in range(100)])
    assert len(set(given)) == 100
    assert controller.end_offset == before + 1


async def test_a_block_is_on_disk_before_its_first_id_is_given(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path / "data")
    given = await ProducerIds(cluster.controller, 1).take()
    after_kill = controller_of(as_after_kill(tmp_path / "data"))
    assert isinstance(given, int)
    assert after_kill.image.next_producer_id > given


async def test_two_brokers_never_share_an_id(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    await cluster.register(2)
    one, two = ProducerIds(cluster.controller, 1), ProducerIds(cluster.controller, 2)
    given = [await each.take() for _ in range(PRODUCER_IDS_PER_BLOCK + 1) for each in (one, two)]
    assert len(set(given)) == len(given)


async def test_without_a_block_there_is_an_error_and_no_id(tmp_path: Path) -> None:
    files = UnreliableFiles()
    cluster = await Cluster.begin(tmp_path, files=files)
    ids = ProducerIds(cluster.controller, 1)
    files.append_error = FULL
    assert await ids.take() is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    files.append_error = None
    assert not isinstance(await ids.take(), ErrorCode)


async def test_an_unregistered_broker_gets_a_temporary_error(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    ids = ProducerIds(Member(cluster), 2)
    assert await ids.take() is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    await cluster.register(2)
    assert not isinstance(await ids.take(), ErrorCode)


async def test_an_unreachable_controller_is_a_temporary_error(tmp_path: Path) -> None:
    member = Member(await Cluster.begin(tmp_path))
    member.is_cut = True
    assert await ProducerIds(member, 1).take() is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS


async def test_no_id_is_given_twice_in_any_run(tmp_path: Path) -> None:
    given: list[int | ErrorCode] = []
    for _ in range(2):
        cluster = await Cluster.begin(tmp_path)
        ids = ProducerIds(cluster.controller, 1)
        given += await asyncio.gather(*(ids.take() for _ in range(1500)))
        await cluster.controller.close()
    assert len(set(given)) == 3000


async def test_spare_ids_are_renewed_in_time_and_need_no_controller(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    member = Member(cluster)
    ids = ProducerIds(member, 1)
    keeping = asyncio.create_task(ids.keep_spare(lambda: cluster.image.brokers[1].epoch))
    given: list[int | ErrorCode] = []
    for _ in range(3):
        await until(lambda: ids._end - ids._next == PRODUCER_IDS_PER_BLOCK)
        member.is_cut = True
        given += [await ids.take() for _ in range(600)]
        member.is_cut = False
    keeping.cancel()
    assert len(set(given)) == 1800
