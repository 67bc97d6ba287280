"""The sessions of brokers: registration, heartbeats, fencing and controlled shutdown."""

from minikafka.broker.controller.brokers import (
    CLOSED_SESSION_MS,
    UNHEARD_SESSION_MS,
    Liveness,
    StateChange,
)
from minikafka.broker.metadata.image import BrokerImage
from minikafka.broker.metadata.records import BrokerState
from minikafka.protocol.control import Heartbeat, HeartbeatAnswer
from minikafka.protocol.errors import ErrorCode

SESSION_MS = 6000
FENCED, UNFENCED, LEAVING = BrokerState.FENCED, BrokerState.UNFENCED, BrokerState.LEAVING


class Scene:
    """An active controller whose changes are committed at once, unless the test holds them."""

    def __init__(self):
        self.now_ms = 0
        self.liveness = Liveness(SESSION_MS)
        self.offset = 20
        """The offset of the next changes."""
        self.holds = False
        self.held = []

    def register(self, broker_id, incarnation="one", epoch=10, previous_epoch=None):
        error = self.liveness.check_registration(
            broker_id, incarnation, previous_epoch, self.now_ms
        )
        if error is ErrorCode.NONE:
            self.open_session(broker_id, incarnation, epoch, FENCED)
        return error

    def open_session(self, broker_id, incarnation, epoch, state):
        broker = BrokerImage(broker_id, epoch, incarnation, state=state)
        self.liveness.open_session(broker, epoch, self.now_ms)

    def commit(self, changes):
        self.held += changes
        while self.held and not self.holds:
            self.liveness.change_committed(self.held.pop(0), self.offset)
        return changes

    def beat(self, broker_id, epoch=10, offset=100, *, leave=False, leads=False, over="first"):
        beat = Heartbeat(broker_id, epoch, offset, wants_to_leave=leave)
        error, changes = self.liveness.heartbeat(beat, over, leads=leads, now_ms=self.now_ms)
        if error is not ErrorCode.NONE:
            return error
        self.commit(changes)
        return self.liveness.heartbeat_response(beat, leads=leads)

    def at(self, now_ms):
        self.now_ms = now_ms
        return self.commit(self.liveness.tick(now_ms))

    def live(self, broker_id=1, **options):
        """A broker that is registered and unfenced."""
        self.register(broker_id, **options)
        self.beat(broker_id, options.get("epoch", 10))
        assert self.liveness.state(broker_id) is UNFENCED


def test_a_broker_is_fenced_until_it_says_that_it_has_caught_up():
    scene = Scene()
    assert scene.register(1, epoch=10) is ErrorCode.NONE
    assert scene.liveness.state(1) is FENCED
    assert scene.beat(1, offset=9) == HeartbeatAnswer(is_fenced=True, may_leave=False)
    assert scene.liveness.state(1) is FENCED
    assert scene.beat(1, offset=10) == HeartbeatAnswer(is_fenced=False, may_leave=False)


def test_a_silent_broker_is_fenced_when_its_session_ends():
    scene = Scene()
    scene.live()
    scene.at(1000)
    scene.beat(1)
    assert scene.liveness.deadline_ms() == 1000 + SESSION_MS
    assert scene.at(999 + SESSION_MS) == []
    assert scene.at(1000 + SESSION_MS) == [StateChange(1, 10, FENCED)]
    assert scene.liveness.deadline_ms() is None


def test_a_broker_that_comes_back_has_to_learn_first_that_it_was_fenced():
    scene = Scene()
    scene.live()
    scene.offset = 30
    scene.at(SESSION_MS)
    assert scene.beat(1, offset=29).is_fenced
    assert not scene.beat(1, offset=30).is_fenced


def test_a_broker_that_comes_back_is_unfenced():
    scene = Scene()
    scene.live()
    scene.at(SESSION_MS)
    assert scene.liveness.state(1) is FENCED
    assert not scene.beat(1).is_fenced


def test_a_closed_connection_ends_a_session_soon():
    scene = Scene()
    scene.live()
    scene.at(500)
    scene.liveness.connection_closed("first", 500)
    assert scene.liveness.deadline_ms() == 500 + CLOSED_SESSION_MS
    assert scene.at(500 + CLOSED_SESSION_MS) == [StateChange(1, 10, FENCED)]


def test_a_broker_that_reconnects_in_time_lives_on():
    scene = Scene()
    scene.live()
    scene.liveness.connection_closed("first", 0)
    scene.now_ms = 900
    scene.beat(1, over="second")
    scene.liveness.connection_closed("first", 950)
    assert scene.at(SESSION_MS) == []
    assert scene.liveness.state(1) is UNFENCED


def test_a_closed_connection_does_not_lengthen_a_session():
    scene = Scene()
    scene.live()
    scene.liveness.connection_closed("first", SESSION_MS - 1)
    assert scene.liveness.deadline_ms() == SESSION_MS


def test_two_processes_with_one_id_are_not_both_registered():
    scene = Scene()
    scene.live()
    assert scene.register(1, "two", 20) is ErrorCode.DUPLICATE_BROKER_REGISTRATION
    assert scene.register(1, "one", 20) is ErrorCode.NONE
    assert scene.register(2, "two", 21) is ErrorCode.NONE


def test_a_broker_that_died_is_registered_again_a_second_later():
    scene = Scene()
    scene.live()
    scene.liveness.connection_closed("first", 0)
    scene.now_ms = CLOSED_SESSION_MS - 1
    assert scene.register(1, "two", 20) is ErrorCode.DUPLICATE_BROKER_REGISTRATION
    scene.now_ms = CLOSED_SESSION_MS
    assert scene.register(1, "two", 20) is ErrorCode.NONE
    assert scene.liveness.state(1) is FENCED


def test_a_broker_that_has_left_can_be_started_again_at_once():
    scene = Scene()
    scene.live()
    while not scene.beat(1, leave=True).may_leave:
        assert scene.register(1, "two", 20) is ErrorCode.DUPLICATE_BROKER_REGISTRATION
    scene.liveness.connection_closed("first", 0)
    assert scene.register(1, "two", 20) is ErrorCode.NONE


def test_a_heartbeat_of_an_older_registration_changes_nothing():
    scene = Scene()
    scene.live()
    scene.register(1, "one", 20)
    assert scene.beat(1, epoch=10) is ErrorCode.STALE_BROKER_EPOCH
    assert scene.liveness.state(1) is FENCED
    assert scene.beat(9) is ErrorCode.BROKER_ID_NOT_REGISTERED


def test_a_broker_that_is_unregistered_is_not_known():
    scene = Scene()
    scene.live()
    scene.liveness.forget(1)
    assert scene.beat(1) is ErrorCode.BROKER_ID_NOT_REGISTERED
    assert scene.liveness.deadline_ms() is None


def test_a_broker_leaves_when_it_leads_nothing():
    scene = Scene()
    scene.live()
    assert not scene.beat(1, leave=True, leads=True).may_leave
    assert scene.liveness.state(1) is LEAVING
    assert not scene.beat(1, leave=True, leads=True).may_leave
    assert scene.liveness.state(1) is LEAVING
    assert scene.beat(1, leave=True, leads=False).may_leave
    assert scene.liveness.state(1) is FENCED


def test_a_broker_may_not_leave_while_it_is_being_unfenced():
    scene = Scene()
    scene.register(1, epoch=10)
    for wants_to_leave in False, True:
        beat = Heartbeat(1, 10, 10, wants_to_leave)
        scene.liveness.heartbeat(beat, "first", leads=False, now_ms=0)
    assert not scene.liveness.heartbeat_response(beat, leads=False).may_leave


def test_a_broker_that_leaves_and_dies_is_fenced():
    scene = Scene()
    scene.live()
    scene.beat(1, leave=True, leads=True)
    assert scene.at(SESSION_MS) == [StateChange(1, 10, FENCED)]


def test_a_fenced_broker_may_leave_at_once():
    scene = Scene()
    scene.register(1)
    assert scene.beat(1, leave=True).may_leave


def test_a_pending_change_is_not_requested_again():
    scene = Scene()
    scene.live()
    scene.holds = True
    assert len(scene.at(SESSION_MS)) == 1
    assert scene.at(SESSION_MS + 1) == []
    assert scene.liveness.deadline_ms() is None
    assert not scene.beat(1).is_fenced
    scene.holds = False
    scene.commit([])
    assert scene.liveness.state(1) is FENCED
    assert not scene.beat(1).is_fenced


def test_several_heartbeats_request_one_change():
    scene = Scene()
    scene.register(1)
    scene.holds = True
    scene.beat(1)
    scene.beat(1)
    assert scene.held == [StateChange(1, 10, UNFENCED)]


def test_a_failed_change_is_requested_again():
    scene = Scene()
    scene.live()
    scene.holds = True
    (change,) = scene.at(SESSION_MS)
    scene.liveness.change_failed(change)
    assert scene.at(SESSION_MS + 1) == [change]


def test_a_change_of_an_older_registration_is_ignored():
    scene = Scene()
    scene.live()
    scene.holds = True
    (change,) = scene.at(SESSION_MS)
    scene.register(1, "two", 20)
    scene.holds = False
    scene.beat(1, epoch=20)
    scene.liveness.change_committed(change, 30)
    scene.liveness.change_failed(change)
    assert scene.liveness.state(1) is UNFENCED


def test_a_new_controller_starts_a_session_for_every_broker():
    scene = Scene()
    scene.now_ms = 50_000
    scene.open_session(1, "one", 10, UNFENCED)
    scene.open_session(2, "one", 11, FENCED)
    assert scene.at(49_999 + SESSION_MS) == []
    assert scene.at(50_000 + SESSION_MS) == [StateChange(1, 10, FENCED)]


def test_the_previous_controller_gets_a_short_session():
    scene = Scene()
    scene.liveness.open_session(BrokerImage(1, 10, "one", state=UNFENCED), 11, 0, is_lost=True)
    scene.liveness.open_session(BrokerImage(2, 11, "one", state=UNFENCED), 11, 0, is_lost=True)
    scene.now_ms = CLOSED_SESSION_MS - 1
    scene.beat(2, 11)
    assert scene.at(CLOSED_SESSION_MS) == [StateChange(1, 10, FENCED)]
    assert scene.liveness.state(2) is UNFENCED


def test_a_process_without_heartbeats_delays_its_successor_only_briefly():
    scene = Scene()
    scene.open_session(1, "one", 10, UNFENCED)
    scene.now_ms = UNHEARD_SESSION_MS - 1
    assert scene.register(1, "two", 20) is ErrorCode.DUPLICATE_BROKER_REGISTRATION
    scene.now_ms = UNHEARD_SESSION_MS
    assert scene.register(1, "two", 20) is ErrorCode.NONE


def test_the_successor_of_a_process_that_stopped_cleanly_is_registered_at_once():
    scene = Scene()
    scene.open_session(1, "one", 10, UNFENCED)
    assert scene.register(1, "two", 20, previous_epoch=9) is ErrorCode.DUPLICATE_BROKER_REGISTRATION
    assert scene.register(1, "two", 20, previous_epoch=10) is ErrorCode.NONE
    # A copy of the data directory names the same epoch.
    assert (
        scene.register(1, "copy", 30, previous_epoch=10) is ErrorCode.DUPLICATE_BROKER_REGISTRATION
    )


def test_a_standalone_node_is_never_fenced():
    scene = Scene()
    broker = BrokerImage(1, 10, "one", state=UNFENCED)
    scene.liveness.open_session(broker, 0, 0, never_expires=True)
    assert scene.liveness.deadline_ms() is None
    assert scene.at(100 * SESSION_MS) == []
    assert scene.register(1, "two") is ErrorCode.DUPLICATE_BROKER_REGISTRATION
