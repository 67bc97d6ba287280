"""Results of a request about several things, and one error for all that failed. PURE."""

import re
from collections.abc import Iterable
from typing import Final, NamedTuple

from ...protocol.errors import KafkaError
from .metadata import error_code_of

_SAYS_NOTHING: Final = r"(?is)(\w+ )*authorization failed\.|Request Request\(.* permission\."
"""Apache Kafka's messages about a missing permission; the second one dumps its internal state."""


class Outcome(NamedTuple):
    """The result for one subject, such as "topic 'orders'", with the broker's message or None."""

    subject: str
    error_code: int
    message: str | None


def topic_outcome(name: str | None, error_code: int, message: str | None) -> Outcome:
    """Return the result for one topic."""
    return Outcome(f"topic {name or ''!r}", error_code, message)


def partition_outcome(topic: str, index: int, error_code: int, message: str | None) -> Outcome:
    """Return the result for one partition."""
    return Outcome(f"partition {topic}-{index}", error_code, message)


def raise_first(outcomes: Iterable[Outcome]) -> None:
    """Raise the first error, with a message about everything that failed."""
    failed = [outcome for outcome in outcomes if outcome.error_code]
    if failed:
        raise KafkaError.of(failed[0].error_code, "; ".join(map(_message, failed)))


def raise_error(error_code: int, message: str | None) -> None:
    """Raise the error of a whole response, if it has one."""
    if error_code:
        raise error_of(error_code, message)


def error_of(error_code: int, message: str | None) -> KafkaError:
    """Return the error of a whole response, with the broker's message if that is of use."""
    is_useful = message and not re.fullmatch(_SAYS_NOTHING, message)
    return KafkaError.of(error_code, message if is_useful else None)


def _message(outcome: Outcome) -> str:
    """Return the broker's message, prefixed with the subject unless it contains it."""
    subject, error_code, message = outcome
    if message is None or re.fullmatch(_SAYS_NOTHING, message):
        return f"{subject}: {error_code_of(error_code).message}"
    return message if subject.casefold() in message.casefold() else f"{subject}: {message}"
