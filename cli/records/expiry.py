"""Finds the records of a backup that the retention of their topic would delete at once.

Restored records keep their timestamps. A broker acknowledges them however old they are, and its
next check of retention deletes them.
"""

import json
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from ...client.administration.permissions import if_allowed
from ...client.produce.expiry import looks_like_seconds, retention_ms
from ...hosting.shell_command import shell_command
from ...protocol.errors import ErrorCode, KafkaError
from .. import command
from ..command import Bootstrap
from ..copying.run import Side

USUAL_RETENTION_MS: Final = 7 * 86_400_000
"""Kafka's default, which is assumed if the cluster does not show the topic's configs."""
KEEP_ALL: Final = ("-c", "retention.ms=-1")


class Expiry:
    """Knows the retention of each topic, from its first record on."""

    def __init__(self, bootstrap: Bootstrap, topic: str | None) -> None:
        """`bootstrap` is the cluster that gets the records; `topic` replaces that of each line."""
        self._bootstrap, self._topic = bootstrap, topic
        self._limits: dict[str, tuple[float, str]] = {}
        """For each topic: its retention in ms, and the end of the message for an older record."""

    async def first_expired(self, lines: Sequence[bytes]) -> tuple[int, str] | None:
        """Return the index of the first line of JSON with an expired record, and the message."""
        now_ms = time.time() * 1000
        for index, (topic, timestamp_ms) in enumerate(map(self._topic_and_time, lines)):
            if timestamp_ms < 0:
                continue
            if topic not in self._limits:
                servers, connector = self._bootstrap.servers, self._bootstrap.connector
                async with Side(servers, connector, command.REQUEST_TIMEOUT_MS) as admin:
                    self._limits[topic] = await self._limit(admin, topic)
            limit_ms, reason = self._limits[topic]
            if timestamp_ms < now_ms - limit_ms:
                written = datetime.fromtimestamp(timestamp_ms // 1000, UTC).isoformat()
                if looks_like_seconds(timestamp_ms, now_ms):
                    written += " (its timestamp looks like seconds, but has to be in milliseconds)"
                return index, (
                    f"the record is from {written}, and {reason}. To write such records anyway, "
                    "add --allow-expired"
                )
        return None

    def _topic_and_time(self, line: bytes) -> tuple[str, int]:
        """Read only these two fields. The time is -1 for none, and if the line is invalid."""
        with suppress(ValueError, RecursionError):
            match json.loads(line):
                case {"timestamp": int(time_ms)} if self._topic:
                    return self._topic, time_ms
                case {"timestamp": int(time_ms), "topic": str(topic)} if topic:
                    return topic, time_ms
                case _:
                    pass
        return "", -1

    async def _limit(self, admin: Side, topic: str) -> tuple[float, str]:
        action = "alter"
        try:
            configs = (await if_allowed(admin.options_of([topic])) or {}).get(topic)
        except KafkaError as error:
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
            configs, action = await admin.default_options(topic), "create"
        if not configs:
            return USUAL_RETENTION_MS, (
                f"topic {topic} may delete it at once: this user may not read the topic's "
                "retention.ms, which is 7 days by default"
            )
        options = *KEEP_ALL, *self._bootstrap.arguments
        keep = shell_command(f"minikafka topic {action}", topic, options=options)
        return retention_ms(configs), (
            f"topic {topic} would delete it at once, with retention.ms="
            f"{configs.get('retention.ms')}. To keep it, first run `{keep}`"
        )
