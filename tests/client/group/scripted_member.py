"""A `ConsumerMember` of TOPIC whose clock, user and coordinator are the test."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from minikafka.client.group.consumer_member import ConsumerMember
from minikafka.client.group.member import SendRequest
from minikafka.protocol.api.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatResponse,
    ConsumerGroupHeartbeatResponseAssignment,
    ConsumerGroupHeartbeatResponseTopic,
)
from minikafka.protocol.errors import ErrorCode, KafkaError

from .group_world import HEARTBEAT_MS, TOPIC, metadata_of, settings_of

TOPIC_ID = bytes([1] * 16)


class ScriptedMember:
    """Starts with a subscription, and a user that waits for records."""

    def __init__(self, name: str = "a", *, is_static=False, holds_partitions=False) -> None:
        settings = settings_of(name, is_static=is_static)
        settings = replace(settings, holds_partitions=holds_partitions)
        self.member: Any = ConsumerMember(settings, name.encode().ljust(16), "range")
        self.now_ms = 0
        self.effects: list[Any] = []
        """Those of the last tick."""
        self.number = 0
        self.request: Any = None
        """The last heartbeat."""
        self.member.metadata_changed(metadata_of(4, topic_id=TOPIC_ID), 0)
        self.member.subscribe([TOPIC], 0)
        self.member.poll(0)

    def sent(self, after_ms: int = 0) -> tuple[int, list[int] | None] | None:
        """Let time pass; return epoch and claimed partitions of the heartbeat, if one is due."""
        self.now_ms += after_ms
        due_ms = self.member.deadline_ms()
        self.effects = self.member.tick(self.now_ms)
        if not self.effects or not isinstance(last := self.effects[-1], SendRequest):
            return None
        assert due_ms <= self.now_ms
        self.number, self.request = last.number, last.request
        topics = self.request.topic_partitions
        claimed = None if topics is None else [n for each in topics for n in each.partitions]
        return self.request.member_epoch, claimed

    def respond(
        self,
        result: int | KafkaError,
        target: Iterable[int] | None = None,
        topic_id: bytes = TOPIC_ID,
    ) -> list[Any]:
        """Answer the last heartbeat with an epoch and perhaps a target, or with an error."""
        response: Any = result
        if not isinstance(result, KafkaError):
            code, epoch = (result, 0) if isinstance(result, ErrorCode) else (0, result)
            response = ConsumerGroupHeartbeatResponse(
                error_code=code, member_epoch=epoch, heartbeat_interval_ms=HEARTBEAT_MS
            )
        if target is not None:
            topic = ConsumerGroupHeartbeatResponseTopic(topic_id=topic_id, partitions=[*target])
            response.assignment = ConsumerGroupHeartbeatResponseAssignment(topic_partitions=[topic])
        return self.member.responded(self.number, response, self.now_ms)

    def apply(self) -> Any:
        """Apply the pending change and return it; None without one."""
        change = self.member.begin_change()
        self.member.end_change(self.now_ms)
        return change
