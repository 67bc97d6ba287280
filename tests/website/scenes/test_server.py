"""What the scenes do, in simulated time and without a browser."""

from minikafka.docs.website.scenes.server import FIRST_RECORDS

RECORDS = "/api/topics/orders/messages"


def test_a_record_with_acks_1_is_lost_with_its_leader(visitor):
    states = visitor.watch_partition()
    leader, *followers = states[-1]["replicas"]
    for node in followers:
        visitor.post(f"/api/nodes/{node}/pause")
    visitor.wait(1)
    assert visitor.post(RECORDS, acks=1, value={"text": "lost"})["offset"] == FIRST_RECORDS
    visitor.wait(10)  # The visitor reads, and the leader notices that it is alone.
    visitor.post(f"/api/nodes/{leader}/kill")
    for node in followers:
        visitor.post(f"/api/nodes/{node}/resume")
    visitor.until(lambda: states[-1]["leader"] in followers and states[-1]["ends"])
    assert visitor.post(RECORDS, value={"text": "next"})["offset"] == FIRST_RECORDS


def test_a_follower_is_out_of_sync_while_it_is_cut_off(visitor):
    states = visitor.watch_partition()
    leader, follower, _ = states[-1]["replicas"]
    link = {"from": follower, "to": leader}
    visitor.post("/api/links", **link, is_cut=True)
    assert visitor.get("/api/cluster")["links"] == [sorted(link.values())]
    visitor.post(RECORDS)
    visitor.until(lambda: follower not in states[-1]["isr"])
    visitor.post("/api/links", **link, is_cut=False)
    visitor.until(lambda: follower in states[-1]["isr"])


def test_each_node_reports_its_own_events_of_an_election(visitor):
    visitor.post("/api/scene/partition")
    first = visitor.get("/api/cluster")["controller_id"]
    values = visitor.listen("/api/events")

    def reporters() -> list[int]:
        events = (each for value in values for each in value["events"])
        return sorted(e["node"] for e in events if e["text"].endswith(f"it was node {first}"))

    visitor.post(f"/api/nodes/{first}/kill")
    visitor.until(lambda: reporters() == sorted({1, 2, 3} - {first}))
    for _ in range(2):  # A double click starts one process.
        visitor.post(f"/api/nodes/{first}/start")
    assert visitor.server.simulation.machine(first).lives == 2


def test_requests_beyond_the_limits_are_refused(visitor):
    visitor.post("/api/scene/partition")
    for path in ("nodes/0/kill", "nodes/4/kill", "nodes/1/lose_power", "topics", "flow/burst"):
        visitor.post(f"/api/{path}", status=400)


def test_the_successor_of_a_controller_that_is_cut_off_is_named_at_once(visitor):
    visitor.post("/api/scene/partition")
    simulation = visitor.server.simulation

    def named() -> int:
        return visitor.get("/api/cluster")["controller_id"]

    for _ in range(3):  # Each time, the page may be connected to the node that is cut off.
        former = named()
        links = [{"from": former, "to": other} for other in {1, 2, 3} - {former}]
        for link in links:
            visitor.post("/api/links", **link, is_cut=True)
            named()  # The page reads everything again after a change.
        others = [simulation.machine(link["to"]) for link in links]
        visitor.until(lambda others=others: simulation.controller in others)
        elected_s = simulation.loop.time()
        while named() == former:
            assert simulation.loop.time() - elected_s < 2
        for link in links:
            visitor.post("/api/links", **link, is_cut=False)
        visitor.wait(10)
