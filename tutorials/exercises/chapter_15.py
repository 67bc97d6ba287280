"""Exercises of chapter 15: changing a schema. The answer is the state of the reader's registry."""

import json
from typing import Any, Final

from ..checks.missing import expect

SUBJECT: Final = "orders-value"

type SchemaRegistryClient = Any
"""That of confluent-kafka, which only the notebooks need."""


def exercise_1(schemas: SchemaRegistryClient) -> None:
    """Check that an order can have a coupon or none, and that the registry has judged that."""
    expect(
        schemas.get_compatibility(SUBJECT).startswith("FULL"),
        f"The compatibility level of {SUBJECT} is no longer FULL.",
        "Change the schema, and not the rule.",
    )
    version = max(schemas.get_versions(SUBJECT))  # The client caches `get_latest_version`.
    latest = json.loads(schemas.get_version(SUBJECT, version).schema.schema_str)
    coupon: Any = next((each for each in latest["fields"] if each["name"] == "coupon"), None)
    expect(
        coupon is not None,
        f"The latest version of {SUBJECT} has no field 'coupon'.",
        "Send an order with the new schema. What does a reader need for the old orders?",
    )
    expect(
        coupon["type"] in (["null", "string"], ["string", "null"])
        and coupon.get("default", "") is None,
        f"With {coupon}, an order without a coupon is not read as None.",
        "Which types can its value have, and what does a reader use if the field is absent?",
    )


def exercise_2(schemas: SchemaRegistryClient) -> None:
    """Check that the registry compares a new schema with all versions, in both directions."""
    level = schemas.get_compatibility(SUBJECT)
    expect(
        level == "FULL_TRANSITIVE",
        f"The level {level} does not protect all old consumers and all old records.",
        "Which level compares both directions, and with more than the latest version?",
    )
