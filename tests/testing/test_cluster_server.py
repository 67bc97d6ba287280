"""The faults of a cluster over HTTP, as a program in another language uses them."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from minikafka.testing.cluster import Cluster
from minikafka.testing.cluster_server import serve
from minikafka.testing.json_client import JsonClient

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def client():
    with Cluster(nodes=2) as cluster, serve(cluster) as url:
        client = JsonClient(url)
        client.cluster = cluster
        yield client
        client.close()


def test_a_fault_starts_fires_and_ends(client):
    body = {"fault": "error", "api": "Produce", "error": "REQUEST_TIMED_OUT", "count": 1}
    number = client.request("POST", "/faults", body)["id"]
    client.cluster.produce("orders", b"v")
    found = client.request("GET", f"/faults/{number}")
    assert (found["fault"], found["error"], found["fired"]) == ("error", "REQUEST_TIMED_OUT", 1)
    assert client.request("GET", "/faults") == [found]
    assert client.request("DELETE", f"/faults/{number}") == found
    assert client.request("GET", "/faults") == []


def test_all_faults_end_together(client):
    client.request("POST", "/faults", {"fault": "disk_full", "node": 2})
    client.request("POST", "/faults", {"fault": "partition_network", "sides": [[1]]})
    ended = client.request("DELETE", "/faults")
    assert [each["fault"] for each in ended] == ["disk_full", "partition_network"]
    client.cluster.produce("orders", b"v")


def test_nodes_are_paused_killed_and_started(client):
    before = client.request("GET", "/nodes")
    assert [each["bootstrap_servers"] for each in before] == (
        client.cluster.bootstrap_servers.split(",")
    )
    assert client.request("POST", "/nodes/2/pause")[1]["is_paused"]
    assert not client.request("POST", "/nodes/2/resume")[1]["is_paused"]
    assert not client.request("POST", "/nodes/2/kill")[1]["is_running"]
    after = client.request("POST", "/nodes/2/start")
    assert after[1].pop("pid") != before[1].pop("pid")
    assert after == before


@pytest.mark.long
def test_nodes_that_need_each_other_can_start(client):
    for node_id in (1, 2):
        client.request("POST", f"/nodes/{node_id}/kill")
    with ThreadPoolExecutor() as pool:
        starts = ["/nodes/1/start", "/nodes/2/start", "/nodes/2/start"]
        for nodes in pool.map(partial(client.request, "POST"), starts):
            assert nodes[0]["is_running"]
    client.cluster.produce("orders", b"v")


def test_a_link_is_cut_and_restored(client):
    link = {"from": 2, "to": 1}
    assert client.request("POST", "/links", {**link, "is_cut": True}) == [[1, 2]]
    assert client.request("GET", "/links") == [[1, 2]]
    assert client.request("POST", "/links", {**link, "is_cut": False}) == []


def test_the_state_and_the_clock_are_changed(client):
    client.request("POST", "/reset")
    client.cluster.produce("orders", b"saved")
    number = client.request("POST", "/snapshots")["id"]
    client.request("POST", "/clock", {"advance_ms": 200 * 3_600_000})
    assert client.cluster.records("orders") == []
    client.request("POST", f"/snapshots/{number}/restore")
    assert [each.value for each in client.cluster.records("orders")] == [b"saved"]
    client.request("DELETE", f"/snapshots/{number}")
    with pytest.raises(ValueError, match=rf"snapshot {number}\b"):
        client.request("POST", f"/snapshots/{number}/restore")


@pytest.mark.parametrize(
    ("method", "path", "body", "message"),
    [
        ("POST", "/faults", {}, "unknown fault: None; known: error, delay, disconnect"),
        ("POST", "/faults", {"fault": "slow"}, "unknown fault: 'slow'; known: error"),
        ("POST", "/faults", {"fault": "disk_full", "node": 9}, "unknown node: 9; known: 1, 2"),
        ("POST", "/faults", {"fault": "partition_network", "sides": 1}, "sides must be lists"),
        ("POST", "/faults", {"fault": "partition_network"}, "sides must be lists"),
        ("DELETE", "/faults/7", {}, "there is no fault 7"),
        ("POST", "/nodes/7/kill", {}, "unknown node: 7; known: 1, 2"),
        (
            "POST",
            "/nodes/1/stop",
            {},
            "unknown request: .*; known: .*POST /nodes/ID/kill",
        ),
        ("POST", "/clock", {}, "advance_ms must be a whole number of milliseconds, not None"),
        ("POST", "/clock", {"advance_ms": 0}, "not 0"),
        ("GET", "/node", {}, "unknown request: GET /node; known: GET /faults"),
    ],
)
def test_wrong_requests_are_answered_with_one_sentence(client, method, path, body, message):
    with pytest.raises(ValueError, match=message):
        client.request(method, path, body)
