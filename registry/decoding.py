"""Shows the records of Schema Registry serializers as JSON, with the schemas in `_schemas`.

    key or value    00, the id in 4 bytes, the payload
    or              the payload, with 01 and the guid in the header __key_schema_id or
                    __value_schema_id

For Protobuf, the indexes of the message follow the id or the guid.
"""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Final
from uuid import UUID

from ..client.record import ConsumerRecord
from ..transport.connector import Connector
from . import rules
from .errors import RegistryError
from .formats.parsing import parse
from .schema import Version
from .store import TIMEOUT_S, Store
from .topic import new_network

KEY_HEADER: Final = "__key_schema_id"
VALUE_HEADER: Final = "__value_schema_id"
PREFIX_BYTES: Final = {b"\0": 5, b"\1": 17}
BRIEF_TIMEOUT_S: Final = 1.0
PAUSE_S: Final = 5.0
"""After a failure, `try_to_prepare` does not delay the records again for this time."""


class Decoder:
    """Decodes the records of one cluster. It connects when the first record needs a schema."""

    def __init__(self, bootstrap_servers: str, connector: Connector) -> None:
        self._store = Store(new_network(bootstrap_servers, connector))
        self._next_try_s = 0.0
        self._invalid: set[str] = set()
        """The guids of schemas that cannot be parsed."""

    async def close(self) -> None:
        """Close the connections."""
        await self._store.close()

    async def prepare(
        self, records: Iterable[ConsumerRecord], timeout_s: float = TIMEOUT_S
    ) -> None:
        """Read the newest schemas if one of these records may need them; raises RegistryError."""
        if any(_framed(each, is_key) for each in records for is_key in (True, False)):
            await self._store.read(timeout_s)

    async def try_to_prepare(self, records: Iterable[ConsumerRecord]) -> None:
        """Do the same briefly, and go on with the known schemas if it fails."""
        loop = asyncio.get_running_loop()
        try:
            if loop.time() >= self._next_try_s:
                await self.prepare(records, BRIEF_TIMEOUT_S)
        except RegistryError:
            self._next_try_s = loop.time() + PAUSE_S

    def decode(self, record: ConsumerRecord, *, is_key: bool) -> bytes | None:
        """Return the key or the value as JSON on one line; None if no known schema fits it."""
        data, state = _framed(record, is_key), self._store.state
        version: Version | None = None
        if data.startswith(b"\0"):
            version = state.by_id.first(int.from_bytes(data[1:5]))
        elif data:
            version = state.by_guid.first(str(UUID(bytes=data[1:17])))
        if version is None or version.guid in self._invalid:
            return None
        with suppress(ValueError, RecursionError):
            try:
                schema = parse(*rules.source(state, version.schema))
            except RegistryError, ValueError:
                self._invalid.add(version.guid)
                return None
            return schema.decode(data[PREFIX_BYTES[data[:1]] :]).encode(errors="backslashreplace")
        return None


def _framed(record: ConsumerRecord, is_key: bool) -> bytes:
    """Return the id or the guid with the payload; nothing if the record has neither."""
    name, data = (KEY_HEADER, record.key) if is_key else (VALUE_HEADER, record.value)
    if data is None:
        return b""
    if prefix := dict(record.headers).get(name):
        data = prefix + data
    elif not data.startswith(b"\0"):
        return b""
    return data if len(data) >= PREFIX_BYTES.get(data[:1], len(data) + 1) else b""
