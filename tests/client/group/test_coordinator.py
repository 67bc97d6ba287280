"""The coordinator of a group: lookup, retries and timeouts."""

import asyncio
from typing import Any

import pytest

from minikafka.client.errors import KafkaTimeout
from minikafka.client.group.coordinator import Coordinator
from minikafka.client.network.reactions import ADMIN_GROUP
from minikafka.protocol.api.find_coordinator import TRANSACTION, FindCoordinatorResponse
from minikafka.protocol.api.heartbeat import HeartbeatRequest, HeartbeatResponse
from minikafka.protocol.errors import ErrorCode, KafkaError

from ...support.waiting import DEADLINE_MS
from ...transport.scripted_broker import HANG_UP, SILENCE, ScriptedBroker
from ..cluster import Cluster
from ..coordination import FIND_COORDINATOR, coordinated_by, coordinator_at, network_at, serve_up_to
from ..scripted_group import HEARTBEAT

TWO_GIB = b"\x7f\xff\xff\xff"
HELLO = HeartbeatRequest(group_id="g", generation_id=1, member_id="m")


@pytest.fixture(autouse=True)
def accepted_heartbeats(scripted: ScriptedBroker) -> None:
    """Let the coordinator accept every heartbeat."""
    scripted.handlers[HEARTBEAT] = answers(ErrorCode.NONE)


def answers(*codes: Any) -> Any:
    """Return a Heartbeat handler that sends these codes in turn, then always the last one."""
    left = list(codes)

    def handle(_: HeartbeatRequest) -> Any:
        code = left.pop(0) if len(left) > 1 else left[0]
        return HeartbeatResponse(error_code=int(code)) if isinstance(code, ErrorCode) else code

    return handle


async def ask(coordinator: Coordinator, timeout_ms: int = DEADLINE_MS) -> HeartbeatResponse:
    """Send a heartbeat."""
    return await coordinator.request(
        HELLO, HeartbeatResponse, timeout_ms, lambda answer: [answer.error_code], ADMIN_GROUP
    )


@pytest.mark.parametrize("version", range(7))
async def test_every_request_version_finds_the_coordinator(scripted, version):
    serve_up_to(scripted, FIND_COORDINATOR, version)
    async with coordinator_at(scripted.port) as coordinator:
        assert await coordinator.find(DEADLINE_MS) == 1
        assert await coordinator.find(DEADLINE_MS) == 1
    (request,) = scripted.requests_of(FIND_COORDINATOR)
    assert "g" in (request.key, *request.coordinator_keys)


async def test_a_transactional_id_has_a_coordinator_of_its_own(scripted):
    async with network_at(scripted.port) as network:
        coordinator = Coordinator(network, "billing", TRANSACTION)
        assert await coordinator.find(DEADLINE_MS) == 1
    (request,) = scripted.requests_of(FIND_COORDINATOR)
    assert (request.key_type, request.coordinator_keys) == (TRANSACTION, ["billing"])


async def test_the_lookup_retries_until_there_is_a_coordinator(scripted):
    found = coordinated_by(1)
    codes = [ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS]
    serve_up_to(scripted, FIND_COORDINATOR, 3)
    scripted.handlers[FIND_COORDINATOR] = lambda request: (
        FindCoordinatorResponse(error_code=int(codes.pop())) if codes else found(request)
    )
    async with coordinator_at(scripted.port) as coordinator:
        assert await coordinator.find(DEADLINE_MS) == 1


async def test_a_refused_lookup_raises_at_once(scripted):
    code = ErrorCode.GROUP_AUTHORIZATION_FAILED
    serve_up_to(scripted, FIND_COORDINATOR, 3)
    scripted.handlers[FIND_COORDINATOR] = lambda _: FindCoordinatorResponse(
        error_code=int(code), error_message="not you"
    )
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(KafkaError, match="group 'g': not you") as caught:
            await coordinator.find(DEADLINE_MS)
        assert caught.value.code is code


@pytest.mark.parametrize("nonsense", [SILENCE, HANG_UP, TWO_GIB, b"\0\0\0\1\xff"])
async def test_invalid_responses_cause_a_timeout_that_names_the_group(scripted, nonsense):
    scripted.handlers[FIND_COORDINATOR] = lambda _: nonsense
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(KafkaTimeout, match=r"group 'g' .*60 ms.*last error"):
            await coordinator.find(60)


async def test_a_coordinator_missing_in_the_metadata_is_not_used(scripted):
    scripted.handlers[FIND_COORDINATOR] = coordinated_by(77)
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(KafkaTimeout, match="broker 77"):
            await coordinator.find(500)
        assert coordinator.node_id is None


@pytest.mark.parametrize(
    "moved", [ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE, HANG_UP]
)
async def test_a_moved_coordinator_is_looked_up_again(scripted, moved):
    scripted.handlers[HEARTBEAT] = answers(moved, ErrorCode.NONE)
    async with coordinator_at(scripted.port) as coordinator:
        assert (await ask(coordinator)).error_code == 0
    assert len(scripted.requests_of(FIND_COORDINATOR)) == 2


async def test_a_loading_coordinator_is_not_looked_up_again(scripted):
    loading = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    scripted.handlers[HEARTBEAT] = answers(loading, loading, ErrorCode.NONE)
    async with coordinator_at(scripted.port) as coordinator:
        assert (await ask(coordinator)).error_code == 0
    assert len(scripted.requests_of(FIND_COORDINATOR)) == 1


async def test_other_errors_are_returned(scripted):
    scripted.handlers[HEARTBEAT] = answers(ErrorCode.UNKNOWN_MEMBER_ID)
    async with coordinator_at(scripted.port) as coordinator:
        assert (await ask(coordinator)).error_code == ErrorCode.UNKNOWN_MEMBER_ID


async def test_a_coordinator_that_keeps_moving_causes_a_timeout(scripted):
    scripted.handlers[HEARTBEAT] = answers(ErrorCode.NOT_COORDINATOR)
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(
            KafkaTimeout,
            match=r"group 'g' .*50 ms.*last error",
        ):
            await ask(coordinator, 50)


async def test_a_short_last_attempt_does_not_hide_the_error(scripted):
    scripted.handlers[HEARTBEAT] = answers(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, SILENCE)
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(KafkaTimeout, match="the last error: COORDINATOR_LOAD_IN_PROGRESS"):
            await ask(coordinator, 500)


async def test_a_short_last_lookup_does_not_hide_the_error(scripted, monkeypatch):
    problems = ["broker 77 is not known yet"]

    async def find_once(_coordinator, timeout_ms):
        if problems:
            return problems.pop()
        await asyncio.sleep(timeout_ms / 1000)
        raise KafkaTimeout(f"no answer within {timeout_ms} ms")

    monkeypatch.setattr(Coordinator, "_find_once", find_once)
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(KafkaTimeout, match="broker 77"):
            await coordinator.find(500)


async def test_a_silent_coordinator_does_not_use_up_the_timeout():
    async with ScriptedBroker() as old, ScriptedBroker() as new:
        Cluster(old, new)
        old.handlers[HEARTBEAT], new.handlers[HEARTBEAT] = answers(SILENCE), answers(ErrorCode.NONE)
        old.handlers[FIND_COORDINATOR] = new.handlers[FIND_COORDINATOR] = coordinated_by(1, 2)
        async with coordinator_at(old.port, request_timeout_ms=500) as coordinator:
            assert (await ask(coordinator)).error_code == 0


async def test_a_coordinator_can_be_unreachable_while_the_client_is_connected(
    scripted, monkeypatch
):
    async with network_at(scripted.port) as network:
        coordinator = Coordinator(network, "g")
        await ask(coordinator)
        assert not coordinator.is_unreachable
        monkeypatch.setattr(network, "connection_error", {1: KafkaError("refused")}.get)
        assert network.is_connected
        assert coordinator.is_unreachable
