"""The REST API, with the state in memory."""

import json

import pytest

from minikafka.hosting.http_server import Request
from minikafka.registry.state import MAX_REFERENCE_DEPTH

from ..support.registries import numbered, record

PRICE = {"name": "price", "type": "int"}
MONEY = record(PRICE, name="Money")
SALE = record({"name": "total", "type": "Money"}, name="Sale")
USES_MONEY = [{"name": "Money", "subject": "money", "version": 1}]


async def test_a_schema_has_one_id_in_all_subjects(api):
    spaced = json.dumps(json.loads(numbered(1)), indent=2, sort_keys=True)
    assert await api.register("a", numbered(1)) == await api.register("a", spaced) == 1
    assert await api.register("a", numbered(2)) == 2
    assert await api.register("shop%2F%EC%A3%BC", spaced) == 1
    found = await api.ok("POST /subjects/a", {"schema": spaced})
    assert (found["subject"], found["version"], found["id"]) == ("a", 1, 1)
    assert found == await api.ok("GET /subjects/a/versions/1")
    by_id = await api.ok("GET /schemas/ids/1")
    assert by_id == await api.ok(f"GET /schemas/guids/{found['guid']}")
    assert (
        json.loads(by_id["schema"])
        == await api.ok("GET /schemas/ids/1/schema")
        == json.loads(spaced)
    )
    assert (
        await api.ok("GET /subjects")
        == await api.ok("GET /schemas/ids/1/subjects")
        == ["a", "shop/주"]
    )
    assert await api.ok("GET /subjects?subjectPrefix=sh") == await api.ok(
        "GET /subjects?offset=1&limit=1"
    )
    assert await api.ok("GET /subjects/a/versions") == [1, 2]
    assert await api.ok("GET /schemas/ids/2/versions") == [{"subject": "a", "version": 2}]
    assert [each["id"] for each in await api.ok("GET /schemas?latestOnly=true")] == [2, 1]
    assert (await api.ok("GET /subjects/a/versions/latest"))["id"] == 2


async def test_normalisation_is_a_parameter_or_a_config(api):
    one, other = (
        {"schemaType": "JSON", "schema": json.dumps(dict(each))}
        for each in ([("type", "string"), ("title", "a")], [("title", "a"), ("type", "string")])
    )
    await api.ok("POST /subjects/a/versions", one)
    assert await api.code("POST /subjects/a", other) == 40403
    assert await api.code("POST /subjects/a?normalize=true", other) == 200
    await api.ok("PUT /config", {"normalize": True})
    assert (await api.ok("POST /subjects/a/versions", other))["version"] == 1


@pytest.mark.parametrize(
    ("line", "body", "code"),
    [
        ("GET /associations/resources/-/orders?resourceType=topic", None, 404),
        ("PATCH /subjects", None, 405),
        ("GET /subjects/b/versions", None, 40401),
        ("POST /subjects/b", {"schema": '"int"'}, 40401),
        ("GET /subjects/a/versions/2", None, 40402),
        ("POST /compatibility/subjects/b/versions/1", {"schema": '"int"'}, 40402),
        ("GET /schemas/ids/2", None, 40403),
        ("GET /schemas/ids/one", None, 40403),
        ("GET /config/a", None, 40408),
        ("GET /mode/a", None, 40409),
        ("POST /subjects/a/versions", b"{", 400),
        ("POST /subjects/a/versions", [], 400),
        ("GET /subjects/%FF/versions", None, 400),
        ("POST /subjects/a/versions", {}, 42201),
        ("POST /subjects/a/versions", {"schema": {"type": "int"}}, 42201),
        ("POST /subjects/a/versions", {"schema": "a", "schemaType": "XML"}, 42201),
        ("POST /subjects/a/versions", {"schema": '"int"', "references": [{}]}, 42201),
        ("POST /subjects/a/versions", {"schema": SALE, "references": USES_MONEY}, 42201),
        ("POST /subjects/a/versions", {"schema": '"int"', "id": "7"}, 42201),
        ("POST /subjects/a/versions", {"schema": '"int"', "version": 7}, 42201),
        ("POST /subjects/a/versions", {"schema": '"int"', "ruleSet": {"domainRules": [{}]}}, 42201),
        ("POST /subjects/a/versions", {"schema": "{}", "schemaType": "JSON"}, 409),
        ("GET /subjects/a/versions/0", None, 42202),
        ("PUT /config", {"compatibility": "SOME"}, 42203),
        ("PUT /config", {"alias": "b"}, 422),
        ("PUT /mode", {}, 42204),
        ("POST /subjects/b/versions", {"schema": '"int"', "id": 7}, 42205),
        ("POST /subjects/:.test:a/versions", {"schema": '"int"'}, 42208),
        ("POST /subjects/a%0A/versions", {"schema": '"int"'}, 42208),
    ],
)
async def test_an_error_has_confluents_code_and_changes_nothing(api, line, body, code):
    await api.register("a", numbered(1))
    assert await api.code(line, body) == code
    assert len(api.server.store.log) == 1


@pytest.mark.parametrize(
    ("level", "accepted"),
    [
        ("NONE", ["int", "long", "double", "string"]),
        ("BACKWARD", ["long", "double"]),
        ("BACKWARD_TRANSITIVE", ["double"]),
        ("FORWARD", ["int", "long"]),
        ("FORWARD_TRANSITIVE", ["int"]),
        ("FULL", ["long"]),
        ("FULL_TRANSITIVE", []),
    ],
)
async def test_the_level_says_which_versions_must_read_each_other(api, level, accepted):
    def schema(kind: str, doc: str = "") -> str:
        return record({"name": "price", "type": kind}, doc=doc)

    await api.ok("PUT /config", {"compatibility": "none"})
    for kind in ("int", "double", "long"):
        await api.register("a", schema(kind))
    assert await api.ok("PUT /config/a", {"compatibility": level}) == {"compatibility": level}
    for kind in ("int", "long", "double", "string"):
        body = {"schema": schema(kind, "new")}
        found = await api.ok("POST /compatibility/subjects/a/versions?verbose=true", body)
        assert found["is_compatible"] is (kind in accepted) is (found["messages"] == [])
        if kind not in accepted:
            answer = await api("POST /subjects/a/versions", body)
            assert answer.code == 409
            assert "Order.price" in answer.body["message"]
    assert await api.ok("DELETE /config/a") == {"compatibilityLevel": level}
    assert await api.ok("GET /config/a?defaultToGlobal=true") == {"compatibilityLevel": "NONE"}


async def test_an_invalid_schema_is_a_verdict_only_with_verbose(api):
    line, body = "POST /compatibility/subjects/a/versions", {"schema": '"integer"'}
    assert await api.code(line, body) == 42201
    found = await api.ok(f"{line}?verbose=true", body)
    assert not found["is_compatible"]
    assert "integer" in found["messages"][0]


async def test_latest_is_never_a_deleted_version(api):
    for number in (1, 2):
        await api.register("a", numbered(number))
    await api.ok("DELETE /subjects/a/versions/2")
    assert (await api.ok("GET /subjects/a/versions/-1?deleted=true"))["version"] == 1
    assert await api.code("DELETE /subjects/a/versions/latest?permanent=true") == 40407
    await api.ok("DELETE /subjects/a/versions/1")
    assert await api.code("DELETE /subjects/a/versions/latest?permanent=true") == 40402


async def test_a_resolved_schema_stands_alone_and_finds_its_version(api):
    await api.register("money", MONEY)
    sale = await api.register("sale", SALE, references=USES_MONEY)
    text = (await api.ok(f"GET /schemas/ids/{sale}?format=resolved"))["schema"]
    assert json.loads(text)["fields"][0]["type"] == json.loads(MONEY)
    assert await api.register("sale", text) == sale


@pytest.mark.parametrize(
    ("accept", "expected"),
    [
        ("*/*", "vnd.schemaregistry.v1+json"),
        ("text/html", "vnd.schemaregistry.v1+json"),
        ("application/json, text/plain, */*", "json"),
        ("application/json; q=0.5, application/vnd.schemaregistry+json", "vnd.schemaregistry+json"),
    ],
)
async def test_results_and_errors_have_the_accepted_type(api, accept, expected):
    for path in ("/subjects", "/nothing"):
        response = await api.server.respond(Request("GET", path, [(b"accept", accept.encode())]))
        assert response.content_type == f"application/{expected}"


async def test_a_deletion_is_soft_first_and_frees_no_id(api):
    for number in (1, 2):
        await api.register("a", numbered(number))
    await api.ok("PUT /config/a", {"compatibility": "FULL"})
    assert await api.code("DELETE /subjects/a/versions/2?permanent=true") == 40407
    assert await api.ok("DELETE /subjects/a/versions/latest") == 2
    assert await api.code("DELETE /subjects/a/versions/2") == 40406
    assert await api.ok("GET /subjects/a/versions") == [1]
    assert await api.ok("GET /subjects/a/versions?deleted=true") == [1, 2]
    assert await api.code("GET /schemas/ids/2") == 200
    assert await api.register("a", numbered(2)) == 2
    assert await api.code("DELETE /subjects/a?permanent=true") == 40405
    assert await api.ok("DELETE /subjects/a") == [1, 3]
    assert await api.code("DELETE /subjects/a") == 40404
    assert (await api.ok("GET /subjects"), await api.ok("GET /subjects?deleted=true")) == (
        [],
        ["a"],
    )
    assert await api.ok("DELETE /subjects/a?permanent=true") == [1, 2, 3]
    assert await api.code("GET /schemas/ids/2") == 40403
    assert await api.code("GET /config/a") == 40408
    assert await api.register("a", numbered(3)) == 3


async def test_a_reference_stays_as_long_as_an_id_needs_it(api):
    await api.register("money", MONEY)
    sale = await api.register("sale", SALE, references=[USES_MONEY[0] | {"version": -1}])
    assert (await api.ok(f"GET /schemas/ids/{sale}"))["references"] == USES_MONEY
    assert await api.ok("GET /subjects/money/versions/1/referencedby") == [sale]
    assert await api.code("DELETE /subjects/money") == 42206
    await api.ok("DELETE /subjects/sale")
    await api.ok("DELETE /subjects/money")
    assert await api.code("DELETE /subjects/money?permanent=true") == 42206
    await api.ok("DELETE /subjects/sale?permanent=true")
    await api.ok("DELETE /subjects/money?permanent=true")


async def test_long_chains_and_cycles_of_references_are_refused(api):
    def uses(number: int) -> list[dict]:
        return [{"name": f"{number}.json", "subject": f"s{number}", "version": 1}]

    await api.register("s0", "{}", schemaType="JSON")
    for number in range(1, MAX_REFERENCE_DEPTH + 1):
        await api.register(f"s{number}", "{}", schemaType="JSON", references=uses(number - 1))
    body = {"schema": "{}", "schemaType": "JSON"}
    assert await api.code("POST /subjects/a/versions", body | {"references": uses(number)}) == 42201
    key = b'{"keytype":"SCHEMA","subject":"s0","version":1,"magic":1}'
    api.server.store.add(key, json.dumps(body | {"id": 99, "references": uses(1)}).encode())
    assert await api.code("POST /subjects/a/versions", body | {"references": uses(1)}) == 42201


async def test_a_read_only_registry_only_finds_schemas(api):
    await api.register("a", numbered(1))
    await api.ok("PUT /mode", {"mode": "READONLY"})
    assert await api.register("a", numbered(1)) == 1
    assert await api.code("POST /subjects/a/versions", {"schema": numbered(2)}) == 42205
    assert await api.code("DELETE /subjects/a") == 42205
    assert await api.code("PUT /config", {"compatibility": "NONE"}) == 42205
    await api.ok("PUT /mode/a", {"mode": "READWRITE"})
    await api.register("a", numbered(2))
    await api.ok("PUT /mode", {"mode": "READONLY_OVERRIDE"})
    assert await api.code("POST /subjects/a/versions", {"schema": numbered(3)}) == 42205


async def test_an_import_keeps_ids_and_versions_but_gives_no_id_another_schema(api):
    await api.register("a", numbered(1))
    assert await api.code("PUT /mode", {"mode": "IMPORT"}) == 42205
    await api.ok("PUT /mode?force=true", {"mode": "IMPORT"})
    assert await api.register("a", '"string"', id=70, version=5) == 70
    assert await api.ok("GET /subjects/a/versions") == [1, 5]
    for body in ({}, {"id": 70}, {"id": 71, "version": 5}):
        assert await api.code("POST /subjects/a/versions", {"schema": '"int"', **body}) == 42205
    await api.ok("DELETE /subjects/a")
    await api.ok("DELETE /subjects/a?permanent=true")
    assert await api.code("POST /subjects/a/versions", {"schema": '"int"', "id": 70}) == 42205
    assert await api.register("a", '"string"', id=70) == 70
    await api.ok("DELETE /mode")
    assert await api.register("b", '"int"') == 71


@pytest.mark.parametrize(
    ("header", "code"),
    [
        ("Origin: https://shop.example", 40301),
        ("Origin: null", 40301),
        ("Sec-Fetch-Site: cross-site", 40301),
        ("Host: shop.example:8081", 40301),
        ("Host: localhost:8081", 200),
        ("Host: [::1]:8081", 200),
    ],
)
async def test_requests_from_web_pages_are_refused(api, header, code):
    assert (await api("POST /subjects/a/versions", {"schema": '"int"'}, (header,))).code == code
