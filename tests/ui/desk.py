"""The fixture `desk`, with which a test uses the pages of topics, groups and queues."""

import itertools
from collections.abc import Iterator

import pytest
from playwright.sync_api import Locator, Page, expect

from minikafka import NewTopic, TopicPartition, sync
from minikafka.tasks import Queue, Reject, current_attempt
from minikafka.testing import Broker, Queues
from minikafka.testing.kafka import Kafka

from ..support.waiting import DEADLINE_MS
from .browser import Ui, browse

NUMBERS = itertools.count()


class Desk:
    """A cluster, its web UI, and clients that prepare and check what a page does."""

    def __init__(self, broker: Kafka, ui: Ui, admin: sync.AdminClient, queues: Queues) -> None:
        self.broker, self.ui, self.admin, self.queues = broker, ui, admin, queues
        self.name = f"case-{next(NUMBERS)}"
        self.calls: list[str] = []
        self.page: Page

    def open(self, view: str, **options) -> Page:
        self.page = self.ui.open(view, **options)
        self.page.set_default_timeout(DEADLINE_MS)
        return self.page

    def topic(self, *values: bytes, suffix: str = "", partitions: int = 1) -> str:
        self.admin.create_topics([NewTopic(self.name + suffix, partitions)])
        self.write(self.name + suffix, *values)
        return self.name + suffix

    def write(self, topic: str, *values: bytes, **options) -> None:
        with sync.Producer(**self.broker.client_options) as producer:
            for value in values:
                producer.send(topic, value, partition=0, **options)

    def values(self, topic: str) -> list[bytes]:
        return [each.value for each in self.broker.records(topic)]

    def commit(self, offsets: dict[tuple[str, int], int]) -> None:
        self.admin.alter_group_offsets(self.name, offsets)

    def committed(self) -> dict[TopicPartition, int]:
        return {name: e.offset for name, e in self.admin.list_group_offsets(self.name).items()}

    def queue(self, *outcomes: str):
        """Return the task of a queue whose jobs have failed once: "dead…" or "retrying…"."""
        self.tasks = Queue(self.name, retry_backoff_s=3600)

        @self.tasks.task(name="send")
        def send(outcome: str) -> None:
            self.calls.append(outcome)
            if outcome.startswith("dead"):
                raise Reject("no")
            if outcome.startswith("retrying") and current_attempt() == 1:
                raise ConnectionError("no")

        if outcomes:
            self.tasks.enqueue_many(map(send.job, outcomes))
            self.queues.run(self.tasks)
        return send

    def waiting(self) -> list[str]:
        return sorted(job.args[0] for job in self.queues.enqueued(self.tasks))

    @property
    def dialog(self) -> Locator:
        return self.page.get_by_role("dialog")

    @property
    def messages(self) -> Locator:
        return self.page.locator(".messages")

    def button(self, name: str) -> Locator:
        """Return the first button with this name; while a dialog is open, that of the dialog."""
        place = self.page.locator("dialog, body:not(:has(dialog)) main")
        return place.get_by_role("button", name=name, exact=True).first

    def press(self, *names: str) -> None:
        for name in names:
            self.button(name).click()

    def confirm(self, name: str) -> None:
        """Wait for a dialog, and press its button; the page may have another one of this name."""
        self.dialog.get_by_role("button", name=name, exact=True).click()

    def fill(self, **texts: str) -> None:
        for name, text in texts.items():
            field = self.dialog.locator(f"[name={name}]")
            is_list = field.evaluate("field => field.tagName") == "SELECT"
            (field.select_option if is_list else field.fill)(text)

    def open_job(self, text: str) -> Locator:
        self.page.get_by_role("search").get_by_role("searchbox").fill(text)
        self.page.keyboard.press("Enter")
        return self.page.get_by_role("article")


def with_ui(cluster: Kafka) -> Iterator[tuple[Kafka, Ui]]:
    """The body of a fixture `shared`, which a module defines to choose its cluster."""
    expect.set_options(timeout=DEADLINE_MS)
    settings = {k: v for k, v in cluster.client_config.items() if k != "bootstrap.servers"}
    with browse(cluster.bootstrap_servers, client_properties=settings) as ui:
        yield cluster, ui


@pytest.fixture(scope="module")
def shared() -> Iterator[tuple[Kafka, Ui]]:
    with Broker() as broker:
        yield from with_ui(broker)


@pytest.fixture
def desk(shared: tuple[Kafka, Ui]) -> Iterator[Desk]:
    """Also checks that no script of the page has failed."""
    broker, ui = shared
    with sync.AdminClient(**broker.client_options) as admin, Queues(broker) as queues:
        desk = Desk(broker, ui, admin, queues)
        try:
            yield desk
            assert desk.page.page_errors() == []
        finally:
            for context in ui.browser.contexts:
                context.close()
            if isinstance(broker, Broker):
                broker.recover()
