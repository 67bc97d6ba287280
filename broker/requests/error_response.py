"""Builds the response to a request that has failed, for every API and version.

Kafka's responses have error codes at different levels. Clients look at the outermost one, such as:

    Heartbeat             error_code
    Produce               responses[] / partition_responses[] / error_code
    OffsetFetch v8        groups[] / error_code
    FindCoordinator v4    coordinators[] / error_code

Above this level, the response has one element for each element of the request, with the same name,
id or index. `error_response` derives all this from the declarations of the messages. Fetch and
Metadata are exceptions: their outermost error codes are only for a few errors, `ERRORS_OF_ALL`.
"""

from typing import Any, Final, cast

from ...protocol.api import response_class
from ...protocol.codec import schema_of
from ...protocol.errors import ErrorCode, Refusal
from ...protocol.schema import Array, FieldDeclaration

UNKNOWN: Final = -1
IDENTITIES: Final = (
    *("group_id", "index", "key", "name", "partition", "partition_index", "resource_name"),
    *(
        "partition_id",
        "resource_type",
        "topic",
        "topic_id",
        "topic_name",
        "transactional_id",
        "user",
    ),
)
"""Fields that identify an element of a response."""
ALIASES: Final = {"partition_index": "partition", "topic_name": "name", "user": "name"}
"""Names of such fields in some requests."""
ERROR_CODES: Final = ("error_code", "partition_error_code")
ERRORS_OF_ALL: Final = {
    "FetchResponse": (
        ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
        ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
        ErrorCode.INVALID_FETCH_SESSION_EPOCH,
    ),
    "MetadataResponse": (ErrorCode.REBOOTSTRAP_REQUIRED,),
}


def error_response(api_key: int, version: int, request: Any, refusal: Refusal) -> Any | None:
    """Return the response, or None if the request names nothing that could fail."""
    cls = response_class(api_key)
    return None if cls is None else _fail(cls, version, request, refusal)


def add_failed_element(response: Any, version: int, source: Any, refusal: Refusal) -> None:
    """Add to a response the result for `source`, an element of the request such as a topic."""
    fields = schema_of(cast(type[Any], type(response))).fields
    for field in (each for each in fields if version in each.versions):
        element = _element_with_error(field, version)
        if element is not None and (failed := _fail(element, version, source, refusal)):
            getattr(response, field.name).append(failed)


def _fail(cls: type[Any], version: int, source: Any, refusal: Refusal) -> Any | None:
    """Return the structure `cls` of the response for `source`, its counterpart in the request."""
    failed, error = cls(), refusal.error_code
    fields = [field for field in schema_of(cls).fields if version in field.versions]
    names = [field.name for field in fields]
    for name in names:
        if name.endswith(("offset", "watermark", "node_id", "port", "producer_epoch")):
            setattr(failed, name, UNKNOWN)
        elif name == "error_message":
            failed.error_message = refusal.message
        elif name in IDENTITIES or (name == "producer_id" and "topics" in names):  # A marker.
            setattr(failed, name, _identity(name, source, getattr(failed, name)))
    code = next((name for name in names if name in ERROR_CODES), None)
    if code is not None and error in ERRORS_OF_ALL.get(cls.__name__, (error,)):
        setattr(failed, code, error)
        return failed
    for field in fields:
        element = _element_with_error(field, version)
        if element is not None:
            parts = [_fail(element, version, part, refusal) for part in _parts(source)]
            setattr(failed, field.name, list(filter(None, parts)))
            return failed if any(parts) else None
    return None


def _element_with_error(field: FieldDeclaration, version: int) -> type[Any] | None:
    """Return the structure in this array, if it or one inside it has an error code."""
    element = field.type.element if isinstance(field.type, Array) else None
    if not isinstance(element, type):
        return None
    inner = [each for each in schema_of(element).fields if version in each.versions]
    has_error = any(
        each.name in ERROR_CODES or _element_with_error(each, version) for each in inner
    )
    return element if has_error else None


def _identity(name: str, source: Any, default: Any) -> Any:
    """Return the value of the response's field `name`, such as a topic's name or id.

    It is copied from `source`, the element of the request. If that has no such field, the value is
    `default`.
    """
    if isinstance(source, str | int):  # The request has only the names, or only the indexes.
        return source if type(source) is type(default) else default
    return getattr(source, name, getattr(source, ALIASES.get(name, ""), default))


def _parts(source: Any) -> list[Any]:
    """Return the elements of the request, or of a part of it, that get separate results."""
    names = [field.name for field in schema_of(cast(type[Any], type(source))).fields]
    filled = [name for name in names if _is_filled(source, name)]
    parts: list[Any] = getattr(source, filled[0]) if filled else []
    if hasattr(source, "dirs"):  # AlterReplicaLogDirs: topics by directory in the request only.
        return [topic for directory in parts for topic in directory.topics]
    return parts


def _is_filled(source: Any, name: str) -> bool:
    """Whether the field is an array with elements."""
    value = getattr(source, name)
    return isinstance(value, list) and bool(cast(list[Any], value))
