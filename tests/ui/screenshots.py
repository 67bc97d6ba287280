"""Makes the pictures of the web UI for the documentation: `make screenshots`.

The cluster is real. One picture shows the moment at which a follower has replaced a failed leader.
"""

import json
import time
from contextlib import ExitStack
from io import BytesIO
from itertools import pairwise
from pathlib import Path
from typing import Any

from PIL import Image
from playwright.sync_api import Locator, Page, expect

from minikafka import NewTopic, TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer, ShareConsumer

from ..support.agreement import Cluster, create_topics
from ..support.waiting import DEADLINE_MS, block_until
from .browser import PROJECTOR, Ui, start_ui
from .flow_story import figures, says

PICTURES = Path(__file__).parents[2] / "docs" / "pictures"
MAX_BYTES = 200_000
MAX_RECORDING_BYTES = 1_500_000
RECORDING_SIZE = (960, 540)
FRAME_S = 0.4
SPEED = 1.5
SIZE = {"width": 1120, "height": 800}
CUSTOMERS = ("alice", "bob", "carol")
KEYS = "alice dave carol bob alice dave alice carol bob dave alice dave bob carol alice dave alice"
SET_FONT = """() => { document.documentElement.style.fontFamily = '"Noto Sans CJK KR"'; }"""
"""One font for both languages and all machines (Debian: fonts-noto-cjk)."""


def main() -> None:
    """Start a cluster, and write the pictures."""
    expect.set_options(timeout=DEADLINE_MS)
    PICTURES.mkdir(exist_ok=True)
    with Cluster(nodes=3) as cluster, start_ui(cluster) as ui:
        record_flow(ui, "ui-flow", "en")
        record_flow(ui, "ui-flow.ko", "ko")
        show_cluster(ui, cluster.bootstrap_servers)
    with Cluster(nodes=3) as cluster:
        fill(cluster)
        with start_ui(cluster) as ui:
            show_records(ui)
            show_share_group(ui, cluster.bootstrap_servers)
            show_failover(ui)


def open_view(ui: Ui, view: str, **options: Any) -> Page:
    """Return a page with the font of the pictures."""
    page = ui.open(view, **options)
    page.evaluate(SET_FONT)
    return page


def record_flow(ui: Ui, name: str, locale: str) -> None:
    """Write a recording of the story of the page Flow, and a picture of its crash."""
    options = {"color_scheme": "light", "reduced_motion": "reduce", "locale": locale}
    page = open_view(ui, "flow", viewport=PROJECTOR, **options)
    frames: list[tuple[float, bytes]] = []

    def film(seconds: float) -> None:
        end_s = time.monotonic() + seconds
        while (now_s := time.monotonic()) < end_s:
            frames.append((now_s, page.screenshot()))
            time.sleep(max(now_s + FRAME_S - time.monotonic(), 0))

    page.locator("button.next").click()
    says(page, "keepsUp")
    page.wait_for_timeout(3000)
    for action, seconds in (("burst", 3), ("add", 5), ("add", 2), ("add", 4)):
        film(seconds)
        page.locator(f"button.next.{action}").click()
    film(4)
    block_until(lambda: 40 < figures(page)["open"][2] < 120)
    page.locator("button.next.crash").click()
    film(3)
    save(name, page)
    film(11)
    page.locator("button.next.second").click()
    film(7)
    page.locator("button.end").click()
    says(page, "intro")
    page.context.close()
    save_recording(name, frames)


def save_recording(name: str, frames: list[tuple[float, bytes]]) -> None:
    """Write screenshots, each with its time, as a GIF; raises ValueError if that is too large."""
    images = [Image.open(BytesIO(png)).convert("RGB").resize(RECORDING_SIZE) for _, png in frames]
    # With one palette and no dithering, a frame stores only the pixels that have changed.
    width, height = RECORDING_SIZE
    samples = images[::8]
    sheet = Image.new("RGB", (width, height * len(samples)))
    for index, each in enumerate(samples):
        sheet.paste(each, (0, height * index))
    palette = sheet.quantize(128, Image.Quantize.MAXCOVERAGE, kmeans=3)
    first, *others = (each.quantize(palette=palette, dither=Image.Dither.NONE) for each in images)
    durations_ms = [1000 * (b - a) / SPEED for (a, _), (b, _) in pairwise(frames)]
    path = PICTURES / f"{name}.gif"
    first.save(path, save_all=True, append_images=others, duration=[*durations_ms, 2000], loop=0)
    check_size(path, MAX_RECORDING_BYTES)


def show_cluster(ui: Ui, servers: str) -> None:
    """Write the picture of the cluster in both languages: four keys, and four members."""
    replicas = {0: [1, 2, 3], 1: [2, 3, 1], 2: [3, 1, 2]}
    configs = {"segment.bytes": "350"}
    create_topics(servers, NewTopic("orders", replica_assignments=replicas, configs=configs))
    size = {"width": 1280, "height": 1200}
    page = open_view(ui, "overview", viewport=size, color_scheme="light", device_scale_factor=1.125)
    for key in KEYS.split():
        page.get_by_label("Key").fill(key)
        with page.expect_response("**/messages"):
            page.keyboard.press("Enter")
    with AdminClient(bootstrap_servers=servers) as admin, ExitStack() as stack:
        offsets = {TopicPartition("orders", index): each for index, each in enumerate((9, 3, 3))}
        admin.alter_group_offsets("billing", offsets)
        options = {"bootstrap_servers": servers, "group_id": "billing", "enable_auto_commit": False}
        members = [
            stack.enter_context(Consumer("orders", client_id=f"member-{number}", **options))
            for number in (1, 2, 3, 4)
        ]

        def is_balanced() -> bool:
            for member in members:
                member.getmany(timeout_ms=50)
            return [page.locator(each).count() for each in (".idle", "[data-reads]")] == [1, 3]

        block_until(is_balanced)
        expect(page.locator(".replica .mark")).to_have_count(3 * len(KEYS.split()))
        save("ui-cluster", page.locator(".cluster"))
        page.get_by_role("button", name="한국어").click()
        save("ui-cluster.ko", page.locator(".cluster"))


def fill(cluster: Cluster) -> None:
    """Create topics, and write orders."""
    servers = cluster.bootstrap_servers
    with AdminClient(bootstrap_servers=servers) as admin:
        configs = {"min.insync.replicas": "2"}
        admin.create_topics(
            [NewTopic("orders", 3, 3, configs), NewTopic("payments", 1, 3, configs)]
        )
    with Producer(bootstrap_servers=servers) as producer:
        for number in range(40):
            customer = CUSTOMERS[number % 3]
            order: dict[str, Any] = {"order": 1000 + number, "items": [{"sku": "A-7", "count": 2}]}
            producer.send("orders", json.dumps(order).encode(), key=customer.encode())
        for number in range(8):
            producer.send_and_wait("payments", b"%d" % number)


def show_records(ui: Ui) -> None:
    """Write a picture of a topic with an open record."""
    page = open_view(ui, "topics/orders", viewport=SIZE, color_scheme="dark")
    record = page.locator(".records li").nth(2)
    record.locator("summary").click()
    expect(record.locator("pre").last).to_be_visible()
    save("ui-records", page)


def show_share_group(ui: Ui, servers: str) -> None:
    """Write a picture of three members that hold records of one partition."""
    with AdminClient(bootstrap_servers=servers) as admin:
        admin.alter_share_group_offsets("receipts", {TopicPartition("payments", 0): 0})
    with ExitStack() as stack:
        slow, fast, other = (
            stack.enter_context(
                ShareConsumer(
                    "payments",
                    group_id="receipts",
                    bootstrap_servers=servers,
                    client_id="worker",
                    max_poll_records=1,
                    acknowledgement_mode="implicit",
                )
            )
            for _ in range(3)
        )
        for member in (fast, slow, fast, fast, fast, other):  # Each call accepts the last record.
            member.getone()
        size = {"width": 1120, "height": 1080}
        page = open_view(ui, "groups/receipts", viewport=size, color_scheme="light")
        expect(page.locator(".runs .locked")).to_have_count(3)
        save("ui-share-group", page)


def show_failover(ui: Ui) -> None:
    """Kill the leader of a partition, and write a picture of the next one."""
    size = {"width": 1280, "height": 1200}  # Without scrolling.
    page = open_view(ui, "live/payments/0", viewport=size, color_scheme="light")
    sentence = page.locator(".sentence > p")
    page.get_by_role("button", name="Write a record", exact=True).click()
    expect(sentence).to_contain_text("is acknowledged")
    leader = page.locator(".row").filter(has_text="leader")
    leader.get_by_role("button", name="Kill").click()
    expect(sentence).to_contain_text("is the new leader")
    page.get_by_role("button", name="Pause", exact=True).first.click()
    save("ui-live", page.locator(".live"))


def save(name: str, content: Page | Locator) -> None:
    """Write a picture without animations; raises ValueError if the file is too large."""
    path = PICTURES / f"{name}.png"
    content.screenshot(path=path, animations="disabled")
    check_size(path, MAX_BYTES)


def check_size(path: Path, limit_bytes: int) -> None:
    size = path.stat().st_size
    if size > limit_bytes:
        raise ValueError(f"{path} has {size} bytes, more than {limit_bytes}")
    print(path, size)


if __name__ == "__main__":
    main()
