"""The options that a copied topic needs."""

import pytest

from minikafka.cli.copying.options import needed_to_accept, needed_to_keep


def topic(policy: str, retention_ms: int = 7, tombstones_ms: int = 1) -> dict[str, str]:
    times = {"retention.ms": str(retention_ms), "delete.retention.ms": str(tombstones_ms)}
    return {"cleanup.policy": policy, "retention.bytes": "-1", **times}


@pytest.mark.parametrize(
    ("source", "destination", "needed"),
    [
        (topic("delete", -1), topic("delete"), ["retention.ms"]),
        (topic("delete"), topic("delete", -1), []),
        (topic("delete"), topic("delete") | {"retention.bytes": "9"}, ["retention.bytes"]),
        (topic("compact"), topic("delete", -1), []),
        (topic("compact", 30, 2), topic("delete"), ["cleanup.policy", "delete.retention.ms"]),
        (topic("delete", 30), topic("compact"), ["cleanup.policy", "retention.ms"]),
        (topic("compact,delete", 30), topic("compact"), []),
        (topic("compact,delete", 30, 2), topic("delete"), ["retention.ms"]),
        (topic(""), topic("delete"), ["cleanup.policy"]),
        (topic("delete", -1), {}, []),
    ],
)
def test_an_option_is_needed_only_if_the_destination_would_keep_less(source, destination, needed):
    found = needed_to_keep(source, destination)
    assert found == {name: source[name] for name in needed}
    assert needed_to_keep(source, destination | found) == {}


def test_a_size_limit_is_only_raised():
    small, large = {"max.message.bytes": "9"}, {"max.message.bytes": "10"}
    assert needed_to_accept(large, small) == large
    assert needed_to_accept(small, large) == needed_to_accept({}, small) == {}
