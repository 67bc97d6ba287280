"""Tests of the public names: documented, typed, and loaded only on use."""

import ast
import inspect
import pickle
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_origin
from unittest import mock

import pytest

import minikafka
from minikafka import ConsumerRecord, RecordMetadata, serializers, sync
from minikafka.client import errors
from minikafka.protocol.errors import KafkaError

from ..support.checkout import ROOT


@pytest.mark.parametrize("name", minikafka.__all__)
def test_every_public_name_exists(name):
    value = getattr(minikafka, name)
    assert get_origin(value) or value.__name__ == name
    assert name in dir(minikafka)


@pytest.mark.slow
def test_importing_the_package_imports_none_of_its_modules():
    script = "import sys, minikafka; print([m for m in sys.modules if m.startswith('minikafka.')])"
    assert output_of(script) == "[]"


@pytest.mark.slow
@pytest.mark.long_except("from minikafka.sync *")
@pytest.mark.parametrize(
    "script",
    [
        "import minikafka.sync; print(minikafka.sync.Producer.__name__)",
        "from minikafka.sync import Producer; print(Producer.__name__)",
        "from minikafka import sync; print(sync.Producer.__name__)",
    ],
)
def test_the_blocking_clients_have_their_own_module(script):
    assert output_of(script) == "Producer"


def output_of(script: str) -> str:
    """Return the output of a program."""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    return done.stdout.strip() + done.stderr


def test_an_unknown_name_is_an_attribute_error():
    with pytest.raises(AttributeError, match="no attribute 'Konsumer'"):
        _ = minikafka.Konsumer


@pytest.mark.parametrize(
    ("statement", "remedy"),
    [
        ("from minikafka import AIOKafkaProducer", "use minikafka.Producer"),
        ("from minikafka import KafkaConsumer", "use minikafka.sync.Consumer"),
        ("from minikafka.errors import TopicAlreadyExistsError", "use TopicAlreadyExists"),
    ],
)
def test_an_import_for_another_library_says_what_to_use(statement, remedy):
    with pytest.raises(ImportError, match=f"{remedy}$"):
        exec(statement, {})  # noqa: S102


@pytest.mark.parametrize(
    ("kind", "name", "remedy"),
    [
        (minikafka.Producer, "stop", "use close"),
        (minikafka.Consumer, "stop", "use close"),
        (minikafka.Consumer, "seek_to_committed", "use seek"),
    ],
)
def test_a_method_of_aiokafka_is_missing_and_says_what_to_use(kind, name, remedy):
    client = kind()
    with pytest.raises(AttributeError, match=f"{kind.__name__} has no method '{name}': {remedy}"):
        getattr(client, name)
    assert name not in dir(client)
    assert not hasattr(mock.create_autospec(kind), name)


def public_objects() -> Iterator[tuple[str, Any]]:
    """Yield every public name, and the public methods of classes."""
    for module in (minikafka, sync, serializers):
        for name in module.__all__:
            thing = getattr(module, name)
            if get_origin(thing):  # an alias of a type
                continue
            yield f"{module.__name__}.{name}", thing
            if inspect.isclass(thing):
                for method, value in inspect.getmembers(thing, inspect.isfunction):
                    if not method.startswith("_") and value.__module__.startswith("minikafka"):
                        yield f"{module.__name__}.{name}.{method}", value


def test_every_public_name_has_a_docstring():
    undocumented = [name for name, thing in public_objects() if not inspect.getdoc(thing)]
    assert undocumented == []


def test_every_public_function_has_types():
    untyped = [
        f"{name}({parameter.name})"
        for name, thing in public_objects()
        if inspect.isfunction(thing)
        for parameter in inspect.signature(thing).parameters.values()
        if parameter.annotation is parameter.empty and parameter.name != "self"
    ]
    silent = [
        name
        for name, thing in public_objects()
        if inspect.isfunction(thing)
        and inspect.signature(thing).return_annotation is inspect.Signature.empty
    ]
    assert untyped + silent == []


PAGES = (ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md")))
CODE_BLOCK = re.compile(r"^```python\n(.*?)^```", re.DOTALL | re.MULTILINE)


def imports_on(page: Path) -> Iterator[str]:
    """The imports from this package in the Python examples of a page."""
    for block in CODE_BLOCK.findall(page.read_text()):
        for node in ast.walk(ast.parse(block)):
            statement = ast.unparse(node) if isinstance(node, ast.Import | ast.ImportFrom) else ""
            if re.match(r"(from|import) minikafka\b", statement):
                yield statement


@pytest.mark.parametrize("statement", sorted({each for page in PAGES for each in imports_on(page)}))
def test_an_import_on_a_page_works(statement):
    exec(statement, {})  # noqa: S102


def test_records_cannot_be_changed():
    metadata = RecordMetadata("t", 0, 5, 1000)
    record = ConsumerRecord("t", 0, 5, 1000, 0, None, b"v", (), -1)
    for each in (metadata, record):
        with pytest.raises(AttributeError):
            each.offset = 6


def test_a_typed_record_is_a_plain_tuple():
    fields = ("t", 0, 5, 1000, 0, "key", 7, (), -1)
    record = ConsumerRecord[str, int](*fields)
    assert type(record) is ConsumerRecord
    assert record == fields == pickle.loads(pickle.dumps(record))  # noqa: S301
    assert sys.getsizeof(record) == sys.getsizeof(fields)
    assert minikafka.ProducerRecord("t") == ("t", None, None, None, None, None)


@pytest.mark.parametrize("name", errors.__all__)
def test_every_error_is_a_kafka_error(name):
    assert issubclass(getattr(errors, name), KafkaError)


def test_timeouts_and_failed_connections_are_also_python_errors():
    assert issubclass(errors.KafkaTimeout, TimeoutError)
    assert issubclass(errors.CannotConnect, ConnectionError)


def test_temporary_errors_are_retriable():
    assert errors.KafkaTimeout().retriable
    assert errors.CannotConnect().retriable
    assert not errors.UnsupportedByCluster().retriable
    assert not errors.ClientNotRunning().retriable
