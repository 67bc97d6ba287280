"""The rules for the names of topics."""

import re

METADATA_TOPIC = "__cluster_metadata"
SCHEMAS_TOPIC = "_schemas"
INTERNAL_NAMES = ("__consumer_offsets", "__transaction_state", "__share_group_state")
MAX_TOPIC_NAME_LENGTH = 249
_TOPIC_NAME = re.compile(r"[a-zA-Z0-9._-]+", re.ASCII)


def refuse_internal_name(name: str) -> str | None:
    """Return why a user should not create this topic, or None.

    Brokers accept it, as Kafka's do. But it would lack its configs, and could never be deleted.
    """
    if name in INTERNAL_NAMES:
        return f"{name!r} is an internal topic, which the cluster creates when it needs it"
    return None


def refuse_topic_name(name: str) -> str | None:
    """Return the reason why a topic name is invalid; None if it is valid."""
    if not name:
        return "a topic name cannot be empty"
    if name in (".", "..", METADATA_TOPIC):
        return f"{name!r} is not allowed as a topic name"
    if len(name) > MAX_TOPIC_NAME_LENGTH:
        return f"a topic name can have at most {MAX_TOPIC_NAME_LENGTH} characters, not {len(name)}"
    if not _TOPIC_NAME.fullmatch(name):
        return f"invalid topic name {name[:80]!r}: use only ASCII letters, digits, '.', '_' and '-'"
    return None
