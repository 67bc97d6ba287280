"""The picture of a broken cluster agrees with what a write and a read do, and fits a projector."""

import asyncio
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import combinations

import pytest
from playwright.sync_api import Page, expect

from minikafka import Consumer, KafkaError, NewTopic, Producer, sync

from ..support.agreement import Cluster, create_topics
from ..support.waiting import DEADLINE_MS, block_until
from .browser import PROGRAM, PROJECTOR, SMALLEST_TEXT, Ui, start_ui

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

SETTLE_S = 13
"""After this time, sessions have ended and followers have left the in-sync replicas."""
ATTEMPT_S = 4
FAULTS = [
    *(f"{kind} {node}" for kind in ("kill", "pause") for node in "cab"),
    "cut ca",
    "cut cb",
    "cut ab",
]
"""The buttons. The controller is c, and the other nodes are a and b."""


def combinations_of_faults() -> list[tuple[str, ...]]:
    """Return each fault and each pair, without those that only swap the nodes a and b."""
    found: dict[frozenset, tuple[str, ...]] = {}
    for faults in (*combinations(FAULTS, 1), *combinations(FAULTS, 2)):
        pairs = [each.split() for each in faults]
        keys = frozenset(
            frozenset((kind, frozenset(nodes.translate(swap))) for kind, nodes in pairs)
            for swap in ({}, str.maketrans("ab", "ba"))
        )
        if len({nodes for _, nodes in pairs}) == len(pairs):
            found.setdefault(keys, faults)
    return list(found.values())


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """Three nodes, each of which leads one partition with a record."""
    with Cluster(nodes=3) as cluster:
        replicas = {0: [1, 2, 3], 1: [2, 3, 1], 2: [3, 1, 2]}
        configs = {"min.insync.replicas": "2"}
        create_topics(
            cluster.bootstrap_servers,
            NewTopic("orders", replica_assignments=replicas, configs=configs),
        )
        with sync.Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
            for index in replicas:
                producer.send_and_wait("orders", b"apples", partition=index)
        yield cluster


@pytest.fixture
def ui(cluster: Cluster) -> Iterator[Ui]:
    expect.set_options(timeout=DEADLINE_MS)
    with start_ui(cluster) as ui:
        yield ui


def drawn(page: Page) -> list[bool]:
    """Return for each partition whether it is drawn as writable, and as readable."""
    return [
        page.locator(f".replica:is({roles})[data-partition=orders-{index}]").count() > 0
        for index in range(3)
        for roles in (".leader", ".leader, .stalled, .readonly")
    ]


async def attempted(servers: str) -> list[bool]:
    """Return the same from real clients."""

    async def write(index: int) -> None:
        producer = await Producer(bootstrap_servers=servers).start()
        try:
            await producer.send_and_wait("orders", b"pears", partition=index)
        finally:
            with suppress(KafkaError):
                await producer.close(0)

    async def read(index: int) -> None:
        async with Consumer(bootstrap_servers=servers, auto_offset_reset="earliest") as consumer:
            consumer.assign([("orders", index)])
            await consumer.getone()

    attempts = (asyncio.wait_for(each(i), ATTEMPT_S) for i in range(3) for each in (write, read))
    return [each is None for each in await asyncio.gather(*attempts, return_exceptions=True)]


@pytest.mark.long
@pytest.mark.parametrize("faults", combinations_of_faults(), ids=", ".join)
def test_the_picture_agrees_with_a_write_and_a_read(ui, cluster, faults):
    page = ui.open()
    expect(page.locator(".replica.leader")).to_have_count(3)
    controller = int(page.locator("[data-node]:has(.role)").get_attribute("data-node"))
    ids = dict(zip("cab", sorted((1, 2, 3), key=lambda each: each != controller), strict=True))
    for kind, nodes in map(str.split, faults):
        one, *other = sorted(ids[each] for each in nodes)
        names = {"kill": f"Kill: Node {one}", "pause": f"Freeze: Node {one}"}
        name = names.get(kind) or f"Cut {one} \u2013 {other[0]}"
        page.get_by_role("button", name=name).click()
    settled_s, last = time.monotonic() + SETTLE_S, []

    def agrees() -> bool:
        if time.monotonic() < settled_s:
            return False
        with ThreadPoolExecutor() as pool:  # Playwright has the event loop of this thread.
            real = pool.submit(asyncio.run, attempted(cluster.bootstrap_servers)).result()
        last[:] = drawn(page), real
        return last[0] == real

    block_until(agrees, lambda: last)


@pytest.mark.long
def test_without_a_majority_no_leader_works_and_a_write_says_why(ui, cluster):
    page = ui.open(locale="ko")
    expect(page.locator(".replica.leader")).to_have_count(3)
    cluster.cut_link(1, 3)
    expect(page.locator(".node .cut")).to_have_text([re.compile("3$"), re.compile("1$")])
    expect(page.locator(".wire-cut")).to_have_count(1)
    cluster.brokers[2].kill()
    expect(page.locator(".health")).to_contain_text("과반수가 남아 있지 않습니다")
    assert page.locator(".replica.leader").count() == 0
    page.get_by_role("button", name="쓰기", exact=True).click()
    expect(page.locator(".late-writes")).to_contain_text("과반수")
    ui.go(page, "live/orders/0")
    expect(page.locator(".sentence")).to_contain_text("과반수가 남아 있지 않습니다")
    expect(page.locator(".band.leads:not(.stalled)")).to_have_count(0)
    ui.go(page, "nodes/2")
    expect(page.get_by_text("설정을 읽을 수 없습니다")).to_be_visible()
    expect(page.locator(".facts dd").nth(1)).to_have_text("0")
    expect(page.locator(".notice")).to_be_empty()
    ui.go(page, "topics/orders/partitions")
    expect(page.locator("tbody tr").nth(1)).to_contain_text("리더 없음")


@pytest.mark.long
def test_a_record_that_is_stored_after_its_error_is_ours_and_the_group_stays(ui, cluster):
    def click(name: str) -> None:
        page.get_by_role("button", name=name, exact=True).click()

    page = ui.open()
    click("Keys choose partitions")
    expect(page.locator("[data-reads]")).to_have_count(1)
    page.locator(".consumer-group").evaluate("(each) => { window.group = each; }")
    frozen = page.locator(".node:has(.leader[data-partition$='-0'])").get_attribute("data-node")
    others = " \u2013 ".join(sorted({*"123"} - {frozen}))
    for name in (f"Freeze: Node {frozen}", f"Cut {others}", "Write"):
        click(name)
    expect(page.get_by_role("alert")).to_be_visible()
    for name in (f"Continue: Node {frozen}", f"Restore {others}"):
        click(name)
    expect(page.locator(".replica.leader")).to_have_count(3)
    click("Write")
    expect(page.locator(".leader .mark")).to_have_count(
        int(page.get_by_text("last offset").inner_text()[-1]) + 1
    )
    expect(page.locator(".leader .cells i:not(.mark), .others")).to_have_count(0)
    assert page.evaluate("group.isConnected")


@pytest.mark.long
def test_a_failed_write_has_a_korean_error(ui, cluster):
    page = ui.open(locale="ko")
    expect(page.locator(".replica.leader")).to_have_count(3)
    for node in (1, 2):
        cluster.brokers[node].kill()
    expect(page.locator(".replica.refusing")).to_have_count(1)
    page.get_by_role("button", name="쓰기", exact=True).click()
    expect(page.get_by_role("alert")).to_contain_text("확인 응답을 보내지 않았습니다")
    expect(page.locator(".late-writes")).to_be_empty()


async def test_a_ui_that_does_not_control_the_nodes_notices_that_they_are_down(cluster, open_ui):
    def have(*states: str):
        return lambda found: tuple(each["state"] for each in found["nodes"]) == states

    page = await open_ui(cluster.bootstrap_servers)
    await page.wait_for("/api/cluster", have("running", "running", "running"))
    cluster.brokers[1].pause()
    cluster.brokers[2].kill()
    await page.wait_for("/api/cluster", have("unavailable", "unavailable", "running"))
    cluster.brokers[1].resume()
    await page.wait_for("/api/cluster", have("running", "unavailable", "running"))


@pytest.mark.long
def test_five_nodes_fit_a_projector_and_internal_warnings_are_folded():
    expect.set_options(timeout=DEADLINE_MS)
    with Cluster(nodes=5) as cluster, start_ui(cluster) as ui:
        page = ui.open(viewport=PROJECTOR)
        page.get_by_role("button", name="Keys choose partitions").click()
        for rounds in range(1, 7):
            page.locator("button:not([aria-busy])", has_text="Write alice").click()
            expect(page.locator(".replica .mark")).to_have_count(rounds * 3 * 3)
        expect(page.locator("[data-reads]")).to_have_count(1)
        figure = page.locator("figure")
        for _ in ("en", "ko"):
            box = figure.bounding_box()
            assert box["y"] + box["height"] <= PROJECTOR["height"]
            assert page.locator(".pan").evaluate("(each) => each.scrollWidth <= each.clientWidth")
            assert figure.evaluate(SMALLEST_TEXT) >= 14
            page.locator(".switches button").first.click()
        cluster.brokers[5].kill()
        expect(page.locator(".health details")).to_contain_text("__consumer_offsets")
        assert "__consumer_offsets" not in page.locator(".health").inner_text()
