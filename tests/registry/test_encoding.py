"""`minikafka produce` writes JSON with a schema, and real deserializers read it."""

from pathlib import Path

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient

from ..support.registries import call
from .producing import LINE
from .producing import run as run
from .serializers import CASES, IN_HEADER, context, serialize


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.type)
def test_confluent_kafka_reads_what_was_written_by_file_subject_or_id(
    run, registry, shared_broker, case
):
    topic, where = case.type, context(case.type)
    Path("schema").write_text(case.schema, "utf-16", newline="\r\n")
    with SchemaRegistryClient(registry.client_config) as client:
        schema_id = int.from_bytes(serialize(client, case, where)[:5])
        for schema in ("schema", f"{topic}-value", f"{topic}-value:1", schema_id):
            options = f"--value-schema {schema} --key-schema {schema_id} --key-delimiter :"
            result = run(f"produce {topic} {options}", "", f"{LINE}:{LINE}", " ", encoding="utf-16")
            assert result.status == 0, result
        parts = [part for each in shared_broker.records(topic) for part in (each.key, each.value)]
        assert [case.deserializer(client)(each, where) for each in parts] == [case.value()] * 8
        assert client.get_versions(f"{topic}-value") == [1]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.type)
def test_a_line_that_does_not_fit_is_named_with_its_field(run, shared_broker, case):
    topic, good = f"misfit-{case.type}", '{"cents": 1}'
    Path("money").write_text(case.used, "utf-8-sig")
    status, _, error = run(
        f"produce {topic} --value-schema money", good, "", '{"cents": "x"}', good
    )
    assert status == 1
    assert all(each in error for each in ("1 record", "line 3", "cents"))
    assert run(f"consume {topic} --decode").out.replace(" ", "") == '{"cents":1}\n'


def test_produce_takes_back_the_records_that_consume_has_decoded(run, registry, shared_broker):
    where = context("original")
    with SchemaRegistryClient(registry.client_config) as client:
        data = serialize(client, CASES[0], where, **IN_HEADER)
        shared_broker.produce("original", data, b"a", headers=where.headers)
        shared_broker.produce("original", None, b"a")
        expected = [(b"a", serialize(client, CASES[0], where), []), (b"a", None, [])]
    for topic, output, options in (
        ("from-json", "-o json", "--input-format json"),
        ("from-text", r"--format %k\t%v\n", r"--key-delimiter \t"),
    ):
        lines = run(f"consume original --decode {output}").out
        run(f"produce {topic} --value-schema original-value {options}", lines)
        copies = shared_broker.records(topic)
        assert [(each.key, each.value, list(each.headers)) for each in copies] == expected


def test_a_copy_does_not_take_a_decoded_string_or_null_for_a_plain_one(run, shared_broker):
    Path("text.avsc").write_text('["null", "string"]')
    schemas = "--key-schema text.avsc", "--value-schema text.avsc"
    run(f"produce names {' '.join(schemas)} --key-delimiter :", '"alice":null', '"carol":')
    lines = run("consume names --decode -o json").out
    for options, status in (schemas[0], 1), (schemas[1], 1), (" ".join(schemas), 0):
        assert run(f"produce same --input-format json {options}", lines).status == status
    original, copy = (
        [(each.key, each.value) for each in shared_broker.records(topic)]
        for topic in ("names", "same")
    )
    assert len(original) == 2
    assert copy == original


def test_the_schema_bytes_has_no_length_as_for_serializers(run, registry, shared_broker):
    Path("raw.avsc").write_text('"bytes"')
    run("produce raw --value-schema raw.avsc", '"YQ=="')
    (written,) = shared_broker.records("raw")
    with SchemaRegistryClient(registry.client_config) as client:
        assert CASES[0].deserializer(client)(written.value, context("raw")) == b"a"
    assert run("consume raw --decode").out == '"YQ=="\n'


def test_numbers_keep_all_their_digits(run):
    Path("any.json").write_text("{}")
    numbers = "[0.100000000000000000001,1E+999]"
    run("produce numbers --value-schema any.json", numbers)
    assert numbers in run("consume numbers --decode -o json").out


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ("--value-schema missing.avsc", 1),
        ("--value-schema 999", 1),
        ("--value-schema deep.json", 1),
        ("--value-schema sale.avsc --value-message Sale", 1),
        ("--value-message Sale", 2),
        ("--key-schema sale.avsc", 2),
    ],
)
def test_a_schema_that_cannot_be_used_writes_nothing(run, registry, options, status):
    Path("deep.json").write_text("[" * 100_000)
    result = run(f"produce refused {options}", '{"price": 1}')
    assert result.status == status
    assert options.split()[0] in result.err
    assert call(registry.url, "GET /subjects?subjectPrefix=refused").body == []


def test_nothing_is_registered_beside_another_kind_of_registry(run, registry, shared_broker):
    def statuses(*topics: str) -> list[int]:
        return [run(f"produce {each} --value-schema sale.avsc").status for each in topics]

    assert statuses("known") == [0]
    shared_broker.produce("_schemas", None, b'{"keytype":"NOOP","magic":0}')
    assert statuses("known", "new") == [0, 1]
    call(registry.url, "PUT /config", {"compatibility": "BACKWARD"})
    assert statuses("new") == [0]
