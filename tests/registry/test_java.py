"""What Avro's Java library prints finds its version, and Confluent's Java client works."""

import json
import shutil
from functools import partial
from itertools import count
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ..kafka.json_program import JsonProgram, ProgramError
from ..support import effort
from ..support.registries import call, record
from .schemas import field

LIB = Path.home() / ".cache/minikafka/avro-1.12.2"
"""The directory with the jars; the Makefile has the same."""
SUBJECTS = (f"subject-{number}" for number in count())
DEFAULTS = {
    "null": [None],
    "boolean": [True],
    "int": [0, -7],
    "long": [2**62 + 1],
    "float": [1, 0.1, "NaN", "1.5"],
    "double": [0, 1e22, 12345678.0, -1e-7],
    "bytes": ["\0\xff"],
    "string": ["", '주문 " // /*'],
}
CUSTOM = {
    "doc": st.sampled_from(["", "a\n// 주", None]),
    "unit": st.sampled_from(["Wh", 1e10, None, [2, 1], {"b": 1.5, "a": {"type": "int"}}]),
    "connect.name": st.just("a.B"),
}


@pytest.fixture(scope="module")
def java():
    if not shutil.which("javac") or not any(LIB.glob("flink-*.jar")):
        pytest.skip("needs a Java compiler and `make avro`")
    jars = ":".join(map(str, sorted(LIB.glob("*.jar"), key=lambda each: "flink" in each.name)))
    source = str(Path(__file__).with_name("JavaClient.java"))
    program = JsonProgram(
        ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", jars, source]
    )
    yield lambda action, **request: program.ask(action=action, **request)["result"]
    program.close()


class Author:
    """Draws valid schemas in the spellings that people use."""

    def __init__(self, draw) -> None:
        self.draw, self.names = draw, []

    def choose(self, *choices):
        return self.draw(st.sampled_from(choices))

    def decorated(self, attributes: dict, **optional) -> dict:
        more = self.draw(st.fixed_dictionaries({}, optional=CUSTOM | optional))
        return dict(self.draw(st.permutations(list((more | attributes).items()))))

    def type(self, namespace: str, depth: int, *, is_branch: bool = False):
        nested = ("record", "array", "map", "union") if depth else ()
        match self.choose("primitive", "name", "enum", "fixed", *nested):
            case "record" | "enum" | "fixed" as kind:
                return self.named(kind, namespace, depth - 1)
            case "array" | "map" as kind:
                content = {
                    "items" if kind == "array" else "values": self.type(namespace, depth - 1)
                }
                return self.decorated({"type": kind} | content, name=st.just("List"))
            case "union" if not is_branch:
                return ["null", self.type(namespace, depth - 1, is_branch=True)]
            case "name":
                name = self.choose(*self.names)
                return self.choose(name, name.removeprefix(f"{namespace}."))
            case _:
                attributes = {"type": self.choose("int", "string")}
                return self.decorated(attributes, name=st.just("a"), logicalType=st.just("date"))

    def named(self, kind: str, enclosing: str, depth: int) -> dict:
        name, namespace = f"T{len(self.names)}", self.choose(enclosing, "shop", "geo.eu", "")
        self.names.append(f"{namespace}.{name}".lstrip("."))
        spellings = [{"name": name, "namespace": namespace}]
        spellings += [{"name": self.names[-1], "namespace": "ignored"}] * bool(namespace)
        spellings += [{"name": name}] * (namespace == enclosing)
        attributes = {"type": kind} | self.choose(*spellings)
        if kind == "record":
            names = self.choose("ab", "a", "abc", "")
            attributes["fields"] = [self.field(each, namespace, depth) for each in names]
        else:
            attributes |= {"size": 2} if kind == "fixed" else {"symbols": ["B", "A"]}
        aliases = st.lists(st.sampled_from(["Old", "shop.Old", "geo.eu.Older"]), max_size=3)
        return self.decorated(attributes, aliases=aliases, default=st.just("A"))

    def field(self, name: str, namespace: str, depth: int) -> dict:
        if self.choose(False, False, True):
            kind = self.choose(*DEFAULTS)
            attributes = field(kind, name, default=self.choose(*DEFAULTS[kind]))
        else:
            attributes = field(self.type(namespace, depth), name)
        order = st.sampled_from(["ascending", "descending", "IGNORE"])
        aliases = st.lists(st.sampled_from("zyx"), max_size=3)
        return self.decorated(attributes, order=order, aliases=aliases, namespace=st.just("a"))


def register(url: str, reference: str, text: str) -> tuple[str, int, list[dict]]:
    """Register two files as a build job does; return subject, id and references of the second."""
    used, subject = next(SUBJECTS), next(SUBJECTS)
    references = [{"name": "used", "subject": used, "version": 1}]
    assert call(url, f"POST /subjects/{used}/versions", {"schema": reference}).code == 200
    body = {"schema": text, "references": references}
    return subject, call(url, f"POST /subjects/{subject}/versions", body).body["id"], references


@settings(max_examples=effort.scaled(120))
@given(st.data())
def test_what_java_prints_for_a_registered_file_finds_its_version(java, registry, data):
    author = Author(data.draw)
    reference, text = (
        f"// Licence\n{json.dumps(author.named('record', '', depth), indent=1)}" for depth in (1, 3)
    )
    subject, schema_id, references = register(registry.url, reference, text)
    whole, short = java("print", schema=text, reference=reference)
    for body in ({"schema": whole}, {"schema": short, "references": references}):
        assert call(registry.url, f"POST /subjects/{subject}", body).body.get("id") == schema_id
    resolved = call(registry.url, f"GET /schemas/ids/{schema_id}/schema?format=resolved").body
    assert resolved == json.loads(whole)


def test_confluents_client_registers_and_looks_up(java, registry):
    money = record(field("long", order="ascending"), name="shop.Money")
    subject, first, _ = register(registry.url, money, record(field("shop.Money")))
    client, total = partial(java, url=registry.url, subject=subject), field(json.loads(money))
    assert (
        client("look up", schema=record(total)) == client("register", schema=record(total)) == first
    )
    second = client("register", schema=record(total, field("int", "count", default=1)))
    assert [client("version", id=each) for each in (first, second)] == [1, 2]
    broken = record(total, field("int", "weight"))
    assert "Order.weight" in client("test", schema=broken)[0]
    for action, code in (("look up", 40403), ("register", 409)):
        with pytest.raises(ProgramError, match=f"code: {code}"):
            client(action, schema=broken)
