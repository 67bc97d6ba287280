"""Errors that the client itself raises; those of brokers are in protocol/errors.

    KafkaTimeout           an operation did not finish in time; the message names it
    OpenTransaction        an open transaction keeps a consumer from reading to the end
    CannotConnect          no broker can be reached
    WrongSecurityProtocol  the same, because the listener expects something else; also NoToken
    AuthenticationFailed   TLS or SASL has failed; each cause has a subclass (transport/errors)
    UnsupportedByCluster   the cluster lacks a feature
    ClientNotRunning       the client was used before start(), after close(), or in another loop
    NoOffset               a partition has no position, as with `auto_offset_reset="none"`
    LogTruncation          the same, after the cluster lost records that this consumer had read
    DeserializationError   a deserializer has raised an error; this one has the record's bytes

All are subclasses of KafkaError, so that one `except` catches every error of the cluster and the
client. Their messages say what to do.
"""

# DeserializationError narrows the type of `seek_to`.
# pyright: reportIncompatibleVariableOverride=false, reportGeneralTypeIssues=false

from typing import TYPE_CHECKING, Final

from ..protocol.errors import ErrorCode, KafkaError, error_class, public
from ..transport.errors import (
    AuthenticationFailed,
    CannotConnect,
    CertificateExpired,
    ClientCertificateRejected,
    KafkaTimeout,
    MechanismNotEnabled,
    NoToken,
    UnknownAuthority,
    UnsupportedByCluster,
    WrongCredentials,
    WrongHostName,
    WrongSecurityProtocol,
)
from .record import ConsumerRecord

__all__ = [
    "AuthenticationFailed",
    "CannotConnect",
    "CertificateExpired",
    "ClientCertificateRejected",
    "ClientNotRunning",
    "DeserializationError",
    "KafkaError",
    "KafkaTimeout",
    "LogTruncation",
    "MechanismNotEnabled",
    "NoOffset",
    "NoToken",
    "OpenTransaction",
    "UnknownAuthority",
    "UnsupportedByCluster",
    "WrongCredentials",
    "WrongHostName",
    "WrongSecurityProtocol",
]


@public
class ClientNotRunning(KafkaError):
    """The client is not started, is closed, or belongs to another process or event loop."""

    code = ErrorCode.INVALID_REQUEST


@public
class OpenTransaction(KafkaTimeout):
    """An open transaction hides records from `Consumer.until_end`."""


@public
class NoOffset(KafkaError):
    """A partition has no position, because `auto_offset_reset` is "none" or a seek is refused."""

    code = ErrorCode.OFFSET_OUT_OF_RANGE


@public
class LogTruncation(NoOffset):
    """The new leader of a partition lacks records that this consumer has read (KIP-320)."""

    offset: int | None = None
    """Where the logs begin to differ, so seek there; None if it is unknown."""


if TYPE_CHECKING:  # Only classes can be used in annotations.

    class InvalidRecord(KafkaError): ...

    class ProducerFenced(KafkaError): ...

else:
    InvalidRecord = error_class(ErrorCode.INVALID_RECORD)
    ProducerFenced = error_class(ErrorCode.PRODUCER_FENCED)


@public
class DeserializationError(InvalidRecord):
    """A deserializer has raised the error in `__cause__`."""

    record: ConsumerRecord
    """The record, with its key and value as bytes."""
    seek_to: tuple[tuple[str, int], int]
    """The arguments for `seek` that skip this record."""


@public
class TransactionTimedOut(ProducerFenced):
    """The cluster has aborted a slow transaction; the same producer can begin another one."""

    @property
    def retriable(self) -> bool:
        """True, unlike after the start of another producer."""
        return True


SHORT_ATTEMPT_MS: Final = 1000
"""An attempt with less time than this may time out before its actual error appears."""

NOT_STARTED: Final = (
    "has not been started: use it in an `async with` block (`with` for minikafka.sync), or call "
    "start() (asyncio: await it)"
)
CLOSED: Final = "is closed: create a new one"
LOOP_ENDED: Final = (
    "was closed when its event loop or the program ended: call start() in each event loop, or use "
    "minikafka.sync"
)
"""The reasons for ClientNotRunning; the name of the client comes before them."""


def named(error: KafkaError) -> str:
    """Return the error's name and message, to quote it as the reason of another error."""
    return f"{error.name}: {error}"


def last_error(error: KafkaError | None) -> str:
    """Return the end of a timeout message: the last error before the timeout, if there was one."""
    return "" if error is None else f"; the last error: {named(error)}"


def reason_of(earlier: KafkaError | None, last: KafkaError, attempt_ms: int) -> KafkaError:
    """Return the error that a timeout quotes: the last one, unless its attempt was cut short."""
    return earlier if earlier is not None and is_cut_short(last, attempt_ms) else last


def is_cut_short(error: KafkaError, attempt_ms: int) -> bool:
    """Return whether an attempt failed only because little time was left for it."""
    return isinstance(error, KafkaTimeout) and attempt_ms < SHORT_ATTEMPT_MS
