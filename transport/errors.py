"""The errors of connections. A running client retries after CannotConnect and KafkaTimeout."""

from collections.abc import Mapping
from typing import Final

from ..protocol.errors import ErrorCode, KafkaError, error_class, public

NetworkException: Final = error_class(ErrorCode.NETWORK_EXCEPTION)


@public
class LargeRequestLost(NetworkException):
    """The connection broke during a large request, which is how a broker refuses its size."""


@public
class KafkaTimeout(KafkaError, TimeoutError):
    """An operation did not complete in time; it may still take effect."""

    code = ErrorCode.REQUEST_TIMED_OUT


@public
class CannotConnect(KafkaError, ConnectionError):
    """No connection: the address is unreachable, or the server is not a Kafka broker."""

    code = ErrorCode.NETWORK_EXCEPTION


@public
class UnsupportedByCluster(KafkaError):
    """The broker supports no compatible version of the API, or not a feature in the request."""

    code = ErrorCode.UNSUPPORTED_VERSION


@public
class HungUp(CannotConnect):
    """The server accepted the connection, and broke off the handshake without a reason."""


@public
class WrongBroker(CannotConnect):
    """The address of a broker leads to another broker, perhaps of another cluster (KIP-1242)."""


@public
class WrongSecurityProtocol(CannotConnect):
    """The listener of the broker uses another `security_protocol` than the client."""


@public
class NoToken(CannotConnect):
    """The callback for OAUTHBEARER has failed; its exception is the `__cause__`."""


@public
class AuthenticationFailed(KafkaError):
    """Client and broker do not accept each other, by TLS or SASL; a retry would not help."""

    code = ErrorCode.SASL_AUTHENTICATION_FAILED


@public
class MechanismNotEnabled(AuthenticationFailed):
    """The listener does not offer this `sasl_mechanism`; the message names those that it does."""

    code = ErrorCode.UNSUPPORTED_SASL_MECHANISM


@public
class WrongCredentials(AuthenticationFailed):
    """The broker has rejected the user name and password, or the token."""


@public
class UnknownAuthority(AuthenticationFailed):
    """No authority that the client trusts has signed the broker's certificate."""


@public
class CertificateExpired(AuthenticationFailed):
    """The broker's certificate has expired, or is not valid yet."""


@public
class WrongHostName(AuthenticationFailed):
    """The broker's certificate is for another host than the one that the client connects to."""


@public
class ClientCertificateRejected(AuthenticationFailed):
    """The broker requires a client certificate, and has got none that it accepts."""


@public
class HungUpAfterTls(CannotConnect, ClientCertificateRejected):
    """The server hangs up after each TLS handshake, and gives no reason.

    It wants a client certificate, or it is a proxy whose broker is down, so a retry may help.
    """


def remedy_for(are_silent: Mapping[str, bool]) -> str:
    """Return what to do about nodes that cannot be reached, given by their names.

    A node that refuses connections has stopped. One that is *silent* may be running slowly, so the
    advice to start it could be wrong.
    """
    stopped = ", ".join(name for name, is_silent in are_silent.items() if not is_silent)
    silent = ", ".join(name for name, is_silent in are_silent.items() if is_silent)
    steps = [f"start {stopped}"] if stopped else []
    steps += [f"check whether {silent} may be off, cut off or overloaded"] if silent else []
    return ", and ".join(steps)
