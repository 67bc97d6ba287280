"""Finds the records of a backup that the retention of their topic would delete at once.

Restored records keep their timestamps. A broker acknowledges them however old they are, and its
next check of retention deletes them.
"""

import math
import time
from datetime import UTC, datetime
from typing import Final

from ...client.administration.permissions import if_allowed
from ...copying.options import Options, retention
from ...copying.run import Side
from ...hosting.shell_command import shell_command
from ...protocol.errors import ErrorCode, KafkaError
from .. import command
from ..command import Bootstrap

USUAL_RETENTION_MS: Final = 7 * 86_400_000
"""Kafka's default, which is assumed if the cluster does not show the topic's configs."""
KEEP_ALL: Final = ("-c", "retention.ms=-1")


class Expiry:
    """Knows the retention of each topic, from its first record on."""

    def __init__(self, bootstrap: Bootstrap) -> None:
        """`bootstrap` is the cluster that gets the records."""
        self._bootstrap = bootstrap
        self._limits: dict[str, tuple[float, str]] = {}
        """For each topic: its retention in ms, and the end of the message for an older record."""

    async def check(self, topic: str, timestamp_ms: int | None) -> None:
        """Raise ValueError if a record with this timestamp has expired; -1 stands for none."""
        if timestamp_ms is None or timestamp_ms < 0:
            return
        if topic not in self._limits:
            servers, connector = self._bootstrap.servers, self._bootstrap.connector
            async with Side(servers, connector, command.REQUEST_TIMEOUT_MS) as admin:
                self._limits[topic] = await self._limit(admin, topic)
        retention_ms, reason = self._limits[topic]
        if timestamp_ms < time.time() * 1000 - retention_ms:
            written = datetime.fromtimestamp(timestamp_ms // 1000, UTC).isoformat()
            raise ValueError(
                f"the record is from {written}, and {reason}. To write such records anyway, add "
                "--allow-expired"
            )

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
        return _retention_ms(configs), (
            f"topic {topic} would delete it at once, with retention.ms="
            f"{configs.get('retention.ms')}. To keep it, first run `{keep}`"
        )


def _retention_ms(configs: Options) -> float:
    is_replaced = configs.get("message.timestamp.type") == "LogAppendTime"
    return math.inf if is_replaced else retention(configs, "retention.ms")
