"""Each page of the web UI works in Firefox, without an error in the console."""

from collections.abc import Iterator

import pytest

from minikafka import NewTopic
from minikafka.sync import Producer
from minikafka.tasks import Queue, Reject
from minikafka.testing import Queues, cluster_server
from minikafka.ui.listener import Listener
from minikafka.ui.process import UiProcess

from ..support.agreement import Cluster, create_topics
from .firefox import Firefox, needs_firefox, start_firefox

pytestmark = [pytest.mark.heavy, pytest.mark.long, needs_firefox]

VIEWS = {
    "overview": "orders",
    "nodes/1": "127.0.0.1",
    "flow": "",
    "live/orders/0": "orders",
    "topics": "orders",
    "topics/orders/records": "amount",
    "topics/orders/partitions": "orders",
    "topics/orders/groups": "orders",
    "topics/orders/configs": "min.insync.replicas",
    "groups": "mail",
    "groups/minikafka-queue.mail": "mail",
    "groups/minikafka-queue.mail/configs": "share.",
    "queues": "mail",
    "queues/mail": "no such address",
    "events": "broker/",
}
"""The addresses, each with a text that it shows in both languages."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Three nodes with a record, and a queue with a dead and a waiting job."""
    queue = Queue("mail")

    @queue.task(name="send")
    def send() -> None:
        raise Reject("no such address")

    with Cluster(nodes=3) as cluster, Queues(cluster) as queues:
        configs = {"min.insync.replicas": "2"}
        create_topics(cluster.bootstrap_servers, NewTopic("orders", 1, 3, configs=configs))
        with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
            producer.send_and_wait("orders", b'{"amount": 12}')
        send.enqueue()
        queues.run(queue)
        send.enqueue()
        yield cluster


@pytest.fixture(scope="module")
def url(cluster: Cluster) -> Iterator[str]:
    """The address of the web UI, with its token; the name of a view completes it."""
    with cluster_server.serve(cluster) as nodes, UiProcess(Listener("127.0.0.1:0", "--ui")) as ui:
        yield f"{ui.start(cluster.bootstrap_servers, nodes_url=nodes)}&view="


@pytest.fixture(scope="module")
def firefox(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Firefox]:
    with start_firefox(tmp_path_factory.mktemp("firefox")) as firefox:
        yield firefox


@pytest.mark.parametrize("script", ["console.error('on purpose')", "throw Error('on purpose')"])
def test_an_error_in_the_console_is_noticed(firefox, url, script):
    with pytest.raises(AssertionError, match="on purpose"), firefox.open(url) as page:
        page.evaluate(f"new Promise((go) => setTimeout(() => {{ setTimeout(go, 99); {script} }}))")


@pytest.mark.parametrize("view", VIEWS)
def test_a_view_fits_a_phone_in_both_languages(firefox, url, view):
    with firefox.open(url + view, width=390) as page:
        for other in ("한국어", "English"):
            page.find("main", VIEWS[view])
            page.until("!/Loading …|불러오는 중/.test(document.body.innerText)")
            page.until("document.documentElement.scrollWidth <= innerWidth")
            page.press("header button", other)


def test_the_picture_continues_after_its_tab_was_hidden(firefox, url):
    with firefox.open(url + "live/orders/0") as page:
        page.press(".controls select", keys="F")  # Fast
        for count in (1, 2):
            page.press(".controls button", "Write a record")
            with page.hidden():
                pass
            page.find(".ledger", f"{count} acknowledged")


def test_the_events_of_the_time_in_a_hidden_tab_are_shown(firefox, url, cluster):
    with firefox.open(url + "events") as page:
        page.find(".events li")
        with page.hidden():
            create_topics(cluster.bootstrap_servers, NewTopic("meanwhile"))
        page.find(".events li", "meanwhile")


def test_a_flow_continues_after_its_tab_was_hidden(firefox, url):
    with firefox.open(url + "flow") as page:
        page.press("main button", "Start")
        page.find("[data-say=keepsUp]")
        with page.hidden():
            pass
        page.press("button.burst")
        page.find("[data-say=burst]")
