"""A record with its parsed job, so that a worker parses each envelope once for a call."""

from typing import Self

from ..client.record import ConsumerRecord, ShareRecord
from .job import Job


class JobRecord(ShareRecord):
    """The record that the handler of a queue gets."""

    job: Job | None = None

    @classmethod
    def holding(cls, record: ConsumerRecord, job: Job) -> Self:
        """Return a copy of `record` with its parsed `job` attached."""
        copy = cls._make(record)
        copy.__dict__ = {**getattr(record, "__dict__", {}), "job": job}
        return copy

    @classmethod
    def with_headers(cls, record: ConsumerRecord, headers: list[tuple[str, bytes | None]]) -> Self:
        """Return a copy of `record` with other headers."""
        copy = cls._make(record._replace(headers=tuple(headers)))
        copy.__dict__ = {**getattr(record, "__dict__", {})}
        return copy

    def __getstate__(self) -> dict[str, object]:
        """Pickle the record without its job: parsing it again is faster than unpickling it."""
        return {**self.__dict__, "job": None}


def job_in(record: ConsumerRecord) -> Job:
    """Return the job in any record; raises InvalidJob."""
    return getattr(record, "job", None) or Job.parse(record.value)
