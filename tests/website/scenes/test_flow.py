"""The server behind the page Flow, on the simulated cluster."""

import pytest

from minikafka import AdminClient, NewTopic
from minikafka.client.errors import KafkaTimeout
from minikafka.ui.flow import member, run, sender

pytestmark = pytest.mark.slow


class Flow:
    """A started flow, and what the cluster reports about it."""

    def __init__(self, visitor) -> None:
        self.visitor = visitor
        visitor.post("/api/scene/flow")
        self.until_stable(1)

    @property
    def state(self):
        return self.visitor.get("/api/flow")["run"]

    def press(self, action, status=200, **body):
        return self.visitor.post(f"/api/flow/{action}", status, **body)

    def until(self, condition):
        self.visitor.until(lambda: condition(self.state))

    def until_stable(self, members):
        self.until(lambda s: [each["has_joined"] for each in s["members"]] == [True] * members)

    def ends(self):
        topic = self.visitor.get(f"/api/topics/{self.state['topic']}")
        return [each["end_offset"] for each in topic["partitions"]]

    def drain(self):
        """Stop the producer, wait until everything is committed, and return the counts."""
        self.press("rate", rate=0)
        self.until(
            lambda s: (
                not s["unacknowledged"] and all(e["committed"] == e["end"] for e in s["partitions"])
            )
        )
        state = self.state
        assert state["sent"] == sum(self.ends())
        return state["sent"] - state["done"], state["twice"], state["lost"]


@pytest.fixture
def flow(visitor, monkeypatch):
    monkeypatch.setattr(sender, "BURST_RECORDS", 600)
    monkeypatch.setattr(sender, "MAX_BACKLOG", 1500)
    return Flow(visitor)


def test_members_that_join_and_stop_repeat_nothing(flow):
    flow.press("burst")
    for _ in range(3):
        flow.press("add")
    flow.press("add", status=400)
    flow.until_stable(4)
    assert [each["member"] for each in flow.state["partitions"]] == [1, 2, 3]
    flow.press("stop", member=2)
    flow.until_stable(3)
    assert flow.drain() == (0, 0, 0)


def test_a_crash_repeats_exactly_the_uncommitted_work_after_the_session_timeout(flow):
    flow.press("burst")
    flow.visitor.wait(4)
    crashed_s = flow.press("crash", member=1)["run"]["time_s"]
    flow.press("add")
    uncommitted = sum(each["position"] - each["committed"] for each in flow.state["partitions"])
    flow.until_stable(1)
    assert 5.5 <= flow.state["time_s"] - crashed_s < 8
    assert uncommitted > 0
    assert flow.drain() == (0, uncommitted, 0)


def test_a_member_that_commits_before_its_work_loses_records(flow, monkeypatch):
    work = member.Member._work

    async def commit_first(self):
        await self._consumer.commit()
        await work(self)

    monkeypatch.setattr(member.Member, "_work", commit_first)
    flow.press("burst")
    flow.visitor.wait(1)
    flow.press("crash", member=1)
    monkeypatch.setattr(member.Member, "_work", work)
    flow.press("add")
    flow.until_stable(1)
    missing, _, lost = flow.drain()
    assert lost == missing > 0


def test_the_producer_waits_for_a_majority_and_loses_nothing(flow):
    for node in (1, 2):
        flow.visitor.post(f"/api/nodes/{node}/kill")
    flow.until(lambda state: state["waited_s"] > 10 and state["group_state"] is None)
    flow.press("add")
    for node in (1, 2):
        flow.visitor.post(f"/api/nodes/{node}/start")
    flow.until_stable(2)
    missing, _, lost = flow.drain()
    assert (missing, lost, flow.state["error"]) == (0, 0, None)


@pytest.mark.long
@pytest.mark.parametrize(("fault", "remedy"), [("kill", "start"), ("pause", "resume")])
def test_the_flow_outlasts_all_time_limits_of_its_clients(flow, fault, remedy):
    flow.press("add")
    flow.until_stable(2)
    for node in (1, 2, 3):
        flow.visitor.post(f"/api/nodes/{node}/{fault}")
    flow.press("stop", member=1)
    for action in ("add", "second"):
        flow.press(action)
    for _ in range(6):
        flow.visitor.wait(30)
        assert flow.state["error"] is None
    for node in (1, 2, 3):
        flow.visitor.post(f"/api/nodes/{node}/{remedy}")
    flow.until_stable(2)
    missing, _, lost = flow.drain()
    assert (missing, lost) == (0, 0)


def test_the_backlog_is_limited(flow):
    flow.press("stop", member=1)
    flow.press("rate", rate=200)
    flow.press("burst")
    flow.until(lambda state: state["room"] == 0)
    flow.press("burst", status=400)
    flow.visitor.wait(2)
    state = flow.state
    assert state["sent"] - state["done"] == sender.MAX_BACKLOG


def test_a_burst_takes_its_room_before_it_is_sent(flow, monkeypatch):
    monkeypatch.setattr(sender, "TICK_S", 3600)
    flow.drain()
    rooms = [flow.press("burst")["run"]["room"] for _ in range(2)]
    assert rooms == [900, 300]
    flow.press("burst", status=400)


def test_a_new_time_for_each_record_applies_to_old_and_new_members(flow):
    flow.press("work", work_ms=100)
    flow.press("add")
    flow.press("burst")
    flow.until_stable(2)
    flow.visitor.wait(2 * member.PACE_WINDOW_S)
    assert [each["pace"] for each in flow.state["members"]] == [10, 10]


def test_another_topic_of_the_same_name_stops_the_flow_and_outlasts_it(flow):
    async def replace_topic():
        async with AdminClient(bootstrap_servers=simulation.bootstrap) as admin:
            await admin.delete_topics([topic])
            await admin.create_topics([NewTopic(topic, 3, 3)])

    simulation, topic = flow.visitor.server.simulation, flow.state["topic"]
    flow.drain()
    task = simulation.loop.new_process("127.0.2.2", "user").create_task(replace_topic())
    flow.visitor.until(task.done)
    task.result()
    flow.until(lambda state: state["error"])
    assert flow.state["error"] == run.TOPIC_DELETED
    again = flow.press("start")["run"]
    assert (again["error"], again["topic"] == topic) == (None, False)
    assert len(flow.visitor.get(f"/api/topics/{topic}")["partitions"]) == 3


def test_the_producer_pauses_without_a_page(flow, monkeypatch):
    monkeypatch.setattr(run, "PAUSE_AFTER_S", 2)
    before = flow.state["sent"]
    flow.visitor.wait(20)
    paused = flow.state["sent"]
    assert paused - before <= 3 * run.FIRST_RATE
    flow.until(lambda state: state["sent"] > paused)


def test_steps_of_a_setting_end_at_its_limits(flow):
    rates = [flow.press("rate", step=-1)["run"]["rate"] for _ in range(3)]
    times_ms = [flow.press("work", step=1)["run"]["work_ms"] for _ in range(3)]
    assert (rates, times_ms) == ([10, 0, 0], [50, 100, 100])
    flow.press("rate", status=400, step=2)


def test_wrong_requests_change_nothing(flow):
    before = flow.state
    for rate in (31, -1, "30", None, False, [30]):
        flow.press("rate", status=400, rate=rate)
    flow.press("work", status=400, work_ms=0)
    flow.press("crash", status=400, member=2)
    flow.press("stop", status=400, member=True)
    flow.press("explode", status=400)
    after = flow.press("start")["run"]
    assert (after["topic"], after["rate"], after["events"]) == (before["topic"], 30, [])


def test_the_end_does_not_wait_for_a_crashed_member(flow):
    flow.press("second")
    flow.press("second", status=400)
    flow.visitor.wait(4)
    state = flow.press("crash", member=1)["run"]
    loop = flow.visitor.server.simulation.loop
    began_s = loop.time()
    assert flow.press("end")["run"] is None
    assert loop.time() - began_s < 2
    flow.visitor.wait(2)
    audit = state["group_id"].replace("workers", "audit")
    for path in (f"topics/{state['topic']}", f"groups/{state['group_id']}", f"groups/{audit}"):
        flow.visitor.request("GET", f"/api/{path}", {}, status=400)


def test_a_commit_that_has_failed_is_repeated(flow, monkeypatch):
    flow.visitor.wait(4)
    flow.press("rate", rate=0)
    flow.visitor.wait(0.5)
    commit, errors = member.Consumer.commit, [KafkaTimeout("no coordinator")]

    async def fail_once(consumer, offsets):
        if errors:
            raise errors.pop()
        await commit(consumer, offsets)

    monkeypatch.setattr(member.Consumer, "commit", fail_once)
    assert flow.drain() == (0, 0, 0)
    assert not errors


def test_a_start_without_an_answer_names_the_topic_that_may_appear(flow, monkeypatch, caplog):
    flow.press("end")
    names = []

    async def time_out(_admin, topics):
        names.extend(each.name for each in topics)
        raise KafkaTimeout("no answer")

    monkeypatch.setattr(AdminClient, "create_topics", time_out)
    flow.press("start", status=400)
    (warning,) = (each for each in caplog.records if each.name == "minikafka.ui")
    assert (warning.levelname, list(warning.args)) == ("WARNING", names)
