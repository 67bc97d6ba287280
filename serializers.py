"""Serializers and deserializers for producers and consumers; see client/serializers.py."""

from .client.serializers import (
    json_deserializer,
    json_deserializer_for,
    json_serializer,
    json_serializer_for,
    msgpack_deserializer,
    msgpack_serializer,
    utf8_deserializer,
    utf8_serializer,
)

__all__ = [
    "json_deserializer",
    "json_deserializer_for",
    "json_serializer",
    "json_serializer_for",
    "msgpack_deserializer",
    "msgpack_serializer",
    "utf8_deserializer",
    "utf8_serializer",
]
