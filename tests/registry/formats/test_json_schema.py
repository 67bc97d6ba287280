"""JSON Schemas: validity, references, and the rules for changes."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st
from jsonschema import Draft202012Validator

from minikafka.registry.formats.parsing import parse

STRING, NUMBER, INTEGER = ({"type": each} for each in ("string", "number", "integer"))
NEWEST = {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def schema(value, **used):
    return parse("JSON", json.dumps(value), tuple((k, json.dumps(v)) for k, v in used.items()))


def opened(**properties):
    return {"type": "object", "properties": properties}


def closed(**properties):
    return opened(**properties) | {"additionalProperties": False}


def tree(leaf):
    node = closed(leaf=leaf, children={"type": "array", "items": {"$ref": "#/definitions/node"}})
    return {"$ref": "#/definitions/node", "definitions": {"node": node}}


@pytest.mark.parametrize(
    ("narrow", "wide"),
    [
        (closed(), closed(price=NUMBER)),
        (opened(price=NUMBER), opened()),
        (opened(price=INTEGER), opened(price=NUMBER)),
        (opened(price=STRING), opened(price={"type": ["string", "null"]})),
        (
            opened(price={"type": ["string", "null"]}),
            opened(price={"oneOf": [STRING, NUMBER, {"type": "null"}]}),
        ),
        (opened(price=NUMBER) | {"required": ["price"]}, opened(price=NUMBER)),
        (opened(price={"enum": [1]}), opened(price={"enum": [1, True]})),
        (opened(price={"exclusiveMinimum": 0}), opened(price={"minimum": 0})),
        (opened(price={"multipleOf": 0.3}), opened(price={"multipleOf": 0.1})),
        (opened(price={"maxLength": 3}), opened(price={"maxLength": 4})),
        (opened(price={"pattern": r"\p{L}"}), opened(price={})),
        (opened(price={"items": [INTEGER]}), opened(price={"items": [NUMBER]})),
        (opened(price={"not": NUMBER}), opened(price={"not": INTEGER})),
        (opened(price={"if": STRING, "then": False}), opened(price={})),
        (opened(price={"allOf": [STRING, {"minLength": 1}]}), opened(price=STRING)),
        (opened(price={"contains": STRING}), opened(price={"items": True})),
        (closed(price=INTEGER), closed() | {"patternProperties": {"^p": NUMBER}}),
        ({"dependencies": {"price": ["a", "b"]}}, {"dependencies": {"price": ["a"]}}),
        (tree(opened(price=INTEGER)), tree(opened(price=NUMBER))),
    ],
)
def test_a_schema_may_become_wider_and_a_refusal_names_the_property(narrow, wide):
    assert schema(wide).problems(schema(narrow)) == []
    assert any("price" in each for each in schema(narrow).problems(schema(wide)))


def test_a_change_that_the_rules_cannot_judge_is_refused():
    old, new = (
        NEWEST | {"allOf": [opened(**each)], "unevaluatedProperties": False}
        for each in ({"price": NUMBER}, {})
    )
    assert schema(old | {"title": "Order"}).problems(schema(old)) == []
    assert "cannot be judged" in schema(new).problems(schema(old))[0]


def test_a_change_in_a_reference_counts():
    order = opened(total={"$ref": "money.json#/properties/sum"}) | {"$id": "https://shop.example/a"}
    old, new = (schema(order, **{"money.json": opened(sum=each)}) for each in (NUMBER, INTEGER))
    assert old.problems(new) == []
    assert "total" in new.problems(old)[0]


@pytest.mark.parametrize(
    "value",
    [
        *(7, [], {"type": "text"}, {"required": True}, {"$ref": "#/definitions/missing"}),
        opened(a={"$ref": "other.json"}),
        opened(a={"$ref": "#/type"}),
        NEWEST | {"items": [STRING]},
    ],
)
def test_an_invalid_schema_is_refused(value):
    with pytest.raises(ValueError, match=r"."):
        schema(value).check_new()


def test_a_reference_to_a_file_is_not_read(tmp_path):
    (tmp_path / "other.json").write_text("{}")
    with pytest.raises(ValueError, match=r"other\.json"):
        schema({"$ref": (tmp_path / "other.json").as_uri()}).check_new()


@pytest.mark.parametrize("draft", [{}, NEWEST], ids=["7", "2020"])
@pytest.mark.parametrize("name", ["#/properties/a", "#a", "#", "urn:member#/properties/a"])
def test_a_fragment_as_id_does_not_move_a_ref(draft, name):
    def member(longest: float):
        towns = opened(a={"$id": name, "items": {"$ref": "#/definitions/town"}})
        towns |= draft | {"definitions": {"town": {"maxLength": longest}}}
        return schema(towns), schema({"$ref": "towns.json"}, **{"towns.json": towns})

    for narrow, wide in zip(member(2.0), member(3), strict=True):
        narrow.check_new()
        assert wide.problems(narrow) == []
        assert "maxLength" in narrow.problems(wide)[0]
        assert wide.encoder()({"a": ["Ulm"]}) == b'{"a":["Ulm"]}'
        with pytest.raises(ValueError, match=r"a\[0\]"):
            narrow.encoder()({"a": ["Ulm"]})


@pytest.mark.parametrize(
    ("target", "more"),
    [
        ("#id1", {"id": "#id1", "type": "object"}),
        ("#/$defs/b", {"definitions": {"b": {"type": "object", "allOf": []}}}),
        ("https://json-schema.org/draft-07/schema#", {}),
        ("https://json-schema.org/draft/2020-12/schema", NEWEST),
    ],
)
def test_a_ref_leads_where_it_does_for_confluent(target, more):
    old, new = (schema(opened(a={"$ref": target}) | more | {"title": each}) for each in "ab")
    new.check_new()
    assert new.problems(old) == []
    assert new.encoder()({"a": {}}) == b'{"a":{}}'
    with pytest.raises(ValueError, match="field a"):
        new.encoder()({"a": 7})


def test_a_decoded_record_is_json_although_its_writer_has_emitted_nan():
    assert schema({}).decode(b'[NaN, "NaN", -Infinity]') == '["NaN", "NaN", "-Infinity"]'


def test_only_normalisation_sorts_the_keys():
    parsed = parse("JSON", '{ "type": "number", "maximum": 0.100000000000000000001 }', ())
    assert parsed.text(normalize=False) == '{"type":"number","maximum":0.100000000000000000001}'
    assert parsed.text(normalize=True) == '{"maximum":0.100000000000000000001,"type":"number"}'


NAMES = st.sampled_from("ab")
LEAVES = [None, True, 0, 1, 2, 0.5, "", "a", "ab"]
VALUES = [*LEAVES, [], {}, *(v for x in LEAVES for v in ([x], [x, x], {"a": x}, {"b": x, "c": 1}))]


def _schemas(inner):
    keywords = {
        "type": st.sampled_from(
            ["integer", "number", "string", "array", "object", ["null", "string"]]
        ),
        "enum": st.lists(st.sampled_from(VALUES), max_size=3),
        **dict.fromkeys(
            ("minimum", "exclusiveMaximum", "maxLength", "minItems"), st.integers(0, 2)
        ),
        **dict.fromkeys(("items", "additionalProperties", "not", "contains", "if", "then"), inner),
        "unevaluatedProperties": inner,
        **dict.fromkeys(("allOf", "anyOf", "prefixItems"), st.lists(inner, min_size=1, max_size=2)),
        **dict.fromkeys(("properties", "patternProperties"), st.dictionaries(NAMES, inner)),
        "required": st.lists(NAMES, unique=True),
    }
    one = st.one_of([st.tuples(st.just(name), each) for name, each in keywords.items()])
    return st.lists(one, max_size=3).map(dict)


SCHEMAS = _schemas(_schemas(st.sampled_from([True, False, STRING, INTEGER])))


@given(SCHEMAS, SCHEMAS, SCHEMAS)
def test_an_accepted_reader_accepts_all_values_of_the_writer(shared, ours, theirs):
    reader, writer = NEWEST | shared | ours, NEWEST | shared | theirs
    if not schema(reader).problems(schema(writer)):
        written = filter(Draft202012Validator(writer).is_valid, VALUES)
        assert all(map(Draft202012Validator(reader).is_valid, written))
