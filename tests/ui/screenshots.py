"""Makes the pictures of the web UI for the documentation: `make screenshots`.

The cluster is real. One picture shows the moment at which a follower has replaced a failed leader.
"""

import json
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from playwright.sync_api import Locator, Page, expect

from minikafka import NewTopic, TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer, ShareConsumer

from ..support.agreement import Cluster, create_topics
from ..support.waiting import DEADLINE_MS, block_until
from .browser import Ui, start_ui

PICTURES = Path(__file__).parents[2] / "docs" / "pictures"
MAX_BYTES = 200_000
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


def show_cluster(ui: Ui, servers: str) -> None:
    """Write the picture of the cluster in both languages: four keys, and four members."""
    replicas = {0: [1, 2, 3], 1: [2, 3, 1], 2: [3, 1, 2]}
    configs = {"segment.bytes": "350"}
    create_topics(servers, NewTopic("orders", replica_assignments=replicas, configs=configs))
    size = {"width": 1280, "height": 1200}
    page = open_view(ui, "overview", viewport=size, color_scheme="light", device_scale_factor=1.25)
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
    size = path.stat().st_size
    if size > MAX_BYTES:
        raise ValueError(f"{path} has {size} bytes, more than {MAX_BYTES}")
    print(path, size)


if __name__ == "__main__":
    main()
