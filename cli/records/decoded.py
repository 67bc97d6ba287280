"""`minikafka consume --decode`: replaces what Schema Registry serializers wrote by JSON."""

from collections.abc import Sequence

from ...client.record import ConsumerRecord
from ...registry.decoding import Decoder
from ...registry.errors import RegistryError
from ...registry.formats.parsing import missing_packages
from ..command import Bootstrap
from ..failure import Failure
from .record_format import Decoded


class RecordDecoder(Decoder):
    """Decodes the records of a cluster; those without a known schema stay as they are."""

    def __init__(self, bootstrap: Bootstrap, *, is_required: bool) -> None:
        """Unless `is_required`, missing packages and permissions are not errors."""
        super().__init__(bootstrap.servers, bootstrap.connector)
        self._is_required, self._missing = is_required, missing_packages()
        if is_required and self._missing:
            raise Failure(f"--decode needs {self._missing}")

    async def decode_all(self, records: Sequence[ConsumerRecord]) -> Sequence[ConsumerRecord]:
        """Return the records with their keys and values decoded; raises Failure."""
        if self._missing:
            return records
        try:
            await (self.prepare if self._is_required else self.try_to_prepare)(records)
        except RegistryError as error:
            raise Failure(f"cannot read the schemas: {error}") from error
        return [
            each._replace(key=self._part(each, is_key=True), value=self._part(each, is_key=False))
            for each in records
        ]

    def _part(self, record: ConsumerRecord, *, is_key: bool) -> bytes | None:
        data = record.key if is_key else record.value
        if (text := self.decode(record, is_key=is_key)) is None:
            return data
        decoded = Decoded(text)
        decoded.size_bytes = len(data)
        return decoded
