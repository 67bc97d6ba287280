"""The errors of Confluent's REST API. PURE."""

from enum import IntEnum
from http import HTTPStatus


class Code(IntEnum):
    """The `error_code` of a response; its first three digits are the HTTP status."""

    BAD_REQUEST = 400
    UNAUTHORIZED = 401
    FORBIDDEN = 40301
    NOT_FOUND = 404
    SUBJECT_NOT_FOUND = 40401
    VERSION_NOT_FOUND = 40402
    SCHEMA_NOT_FOUND = 40403
    SUBJECT_SOFT_DELETED = 40404
    SUBJECT_NOT_SOFT_DELETED = 40405
    VERSION_SOFT_DELETED = 40406
    VERSION_NOT_SOFT_DELETED = 40407
    CONFIG_NOT_FOUND = 40408
    MODE_NOT_FOUND = 40409
    METHOD_NOT_ALLOWED = 405
    INCOMPATIBLE_SCHEMA = 409
    NOT_SUPPORTED = 422
    INVALID_SCHEMA = 42201
    INVALID_VERSION = 42202
    INVALID_COMPATIBILITY_LEVEL = 42203
    INVALID_MODE = 42204
    OPERATION_NOT_PERMITTED = 42205
    REFERENCE_EXISTS = 42206
    INVALID_SUBJECT = 42208
    SCHEMA_TOO_LARGE = 42209
    INTERNAL_ERROR = 500
    STORE_ERROR = 50001


class RegistryError(Exception):
    """A request has failed; the message is one sentence for the user."""

    def __init__(self, code: Code, message: str) -> None:
        super().__init__(message)
        self.code = code

    @property
    def status(self) -> HTTPStatus:
        """The status of the response."""
        return HTTPStatus(int(str(self.code.value)[:3]))


def invalid_schema(reason: ValueError) -> RegistryError:
    """Return the error for a schema that cannot be used."""
    return RegistryError(Code.INVALID_SCHEMA, f"Invalid schema: {reason}")
