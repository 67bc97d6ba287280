"""Users can import every error, and every type that a public signature names."""

import ast
import inspect
import pickle
import re
import subprocess
import sys
import traceback
import typing
from annotationlib import Format, call_evaluate_function
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

import pytest

from minikafka import ErrorCode, KafkaError, Producer, errors
from minikafka.client.public_path import repr_in
from minikafka.tasks.sqlalchemy import Outbox

from .support.checkout import ROOT
from .support.reference import INTERNAL, module_of

MODULES = ("", ".errors", ".serializers", ".sync", ".tasks", ".testing")
PROTOCOL_METHODS = ("__aenter__", "__aiter__", "__enter__", "__getitem__", "__init__", "__iter__")
PLUMBING = {
    *INTERNAL,
    *("HandlerFailed.decision", "Snapshot.owner"),
}
"""Members that only the library itself uses."""
OPAQUE = {"Connector", "SessionOutbox"}
"""Programs only pass objects of these classes on."""
MADE_BY_THE_LIBRARY = {
    *("Broker", "BrokerTopic", "Delivery", "Fault", "Faults", "Partition", "Redelivery", "Replica"),
    *("Snapshot", "Task", "Topic", "Topics"),
}
"""Classes of which programs do not call the constructor."""
INTERFACES = {"Clock", "Kafka", "RebalanceListener", "SessionOutbox"}
"""Classes whose objects belong to a subclass."""
INTERNAL_ERRORS = {
    *("LifespanEnded", "NotCalled", "NotStarted", "NothingToShift"),
    *("ServiceFailed", "WrongUsage"),
}
"""The library catches these itself."""


def public_objects() -> list[object]:
    modules = [import_module(f"minikafka{name}") for name in MODULES]
    return [Outbox, *(getattr(module, name) for module in modules for name in module.__all__)]


def annotations_of(thing: object) -> Iterator[tuple[str, object, str]]:
    """Yield the place, the annotation and the module of each parameter, result and field."""
    if inspect.isfunction(thing):
        thing = inspect.unwrap(thing)
        for each in inspect.get_annotations(thing).values():
            yield thing.__qualname__, each, thing.__module__
    elif not inspect.isclass(thing):
        yield str(thing), thing, "minikafka"
    elif thing.__name__ not in OPAQUE:
        for owner in thing.__mro__:
            if owner.__module__.startswith("minikafka"):
                yield from annotations_in(owner, thing.__name__)


def annotations_in(owner: type, public_name: str) -> Iterator[tuple[str, object, str]]:
    def is_public(name: str) -> bool:
        if name == "__init__" and (public_name in MADE_BY_THE_LIBRARY or "__init__" in below):
            return False
        is_plumbing = PLUMBING & {name, f"{public_name}.{name}"}
        return not is_plumbing and (name in PROTOCOL_METHODS or not name.startswith("_"))

    below = () if owner.__name__ == public_name else ("__init__",)
    for name, each in inspect.get_annotations(owner).items():
        if is_public(name):
            yield f"{public_name}.{name}", each, module_of(owner).__name__
    for name, member in vars(owner).items():
        function = getattr(member, "fget", None) or getattr(member, "__func__", member)
        if is_public(name) and inspect.isfunction(function):
            yield from annotations_of(function)


def classes_in(annotation: object, module: str) -> Iterator[type]:
    """Yield the classes of minikafka in an annotation, also those in quotes."""
    annotation = getattr(annotation, "__forward_arg__", annotation)
    if isinstance(annotation, typing.TypeAliasType):
        module = annotation.__module__
        annotation = call_evaluate_function(annotation.evaluate_value, Format.STRING)
    origin = typing.get_origin(annotation)
    if isinstance(annotation, str):
        parts = [resolve(name, module) for name in re.findall(r"(?<![\w.])\w[\w.]*", annotation)]
    elif isinstance(annotation, list):
        parts = annotation
    elif origin not in (None, typing.Literal):
        parts = [origin, *typing.get_args(annotation)]
    else:
        parts = []
        if inspect.isclass(annotation) and annotation.__module__.startswith("minikafka"):
            yield annotation
    for each in parts:
        yield from classes_in(each, module)


def resolve(name: str, module: str) -> object:
    """Return what a name means in a module, which may import it only for type checkers."""
    found = sys.modules[module]
    if hasattr(found, name):
        return getattr(found, name)
    for node in ast.walk(ast.parse(inspect.getsource(found))):
        if isinstance(node, ast.ImportFrom) and node.level:
            for each in node.names:
                if (each.asname or each.name) == name:
                    source = import_module("." * node.level + node.module, found.__package__)
                    return getattr(source, each.name)
    return None


def test_each_type_in_a_public_signature_can_be_imported():
    public = public_objects()
    hidden = {
        f"{place}: {each.__module__}.{each.__name__}"
        for thing in public
        for place, annotation, module in annotations_of(thing)
        for each in classes_in(annotation, module)
        if each not in public
    }
    assert not hidden, "\n".join(sorted(hidden))


@pytest.mark.parametrize("code", [each for each in ErrorCode if each is not ErrorCode.NONE])
def test_the_error_of_each_code_can_be_imported(code):
    kind = type(KafkaError.of(code))
    assert getattr(errors, kind.__name__) is kind


def test_type_checkers_know_the_same_errors():
    tree = ast.parse(inspect.getsource(errors))
    declared = {each.name for each in ast.walk(tree) if isinstance(each, ast.ClassDef | ast.alias)}
    unrelated = {"Any", "TYPE_CHECKING", "class_name", "import_module"}
    assert declared - unrelated == set(errors.__all__) == set(dir(errors))


def test_each_exception_of_the_clients_and_the_queue_can_be_imported():
    paths = [
        *ROOT.glob("client/**/*.py"),
        *ROOT.glob("typed_values/*.py"),
        *ROOT.glob("worker/**/*.py"),
        *ROOT.glob("tasks/**/*.py"),
        ROOT / "transport/errors.py",
    ]
    defined = set()
    for path in (each for each in paths if each.stem != "__init__"):
        module = import_module(
            ".".join(("minikafka", *path.relative_to(ROOT).with_suffix("").parts))
        )
        defined |= {
            name
            for name, each in inspect.getmembers(module, inspect.isclass)
            if issubclass(each, Exception) and each.__module__ == module.__name__
        }
    public = {name for name in defined if not name.startswith("_")} - INTERNAL_ERRORS
    assert public - set(errors.__all__) == set()


def test_each_exception_is_shown_and_pickled_by_its_public_path():
    for name in set(errors.__all__) - {"ErrorCode"}:
        kind = getattr(errors, name)
        assert f"{kind.__module__}.{kind.__qualname__}" == f"minikafka.errors.{name}"
        assert pickle.loads(pickle.dumps(kind)) is kind  # noqa: S301
    lines = traceback.format_exception_only(errors.KafkaTimeout("too late"))
    assert lines == ["minikafka.errors.KafkaTimeout: too late\n"]


@pytest.mark.parametrize("module", ["", ".sync", ".tasks", ".tasks.sqlalchemy", ".testing"])
def test_each_class_shows_its_public_path_and_keeps_its_source(module):
    module = import_module(f"minikafka{module}")
    classes = filter(inspect.isclass, (getattr(module, name) for name in module.__all__))
    for kind in (each for each in classes if not issubclass(each, Exception)):
        assert f"class {kind.__name__}" in Path(inspect.getsourcefile(kind)).read_text()
        if kind.__name__ in INTERFACES:
            continue
        assert kind.__repr__ is not object.__repr__, kind
        if getattr(kind.__repr__, "__module__", "") == repr_in.__module__:
            assert repr(object.__new__(kind)).startswith(f"<{module.__name__}.{kind.__name__} ")


def test_a_subclass_shows_its_own_path():
    subclass = type("Producer", (Producer,), {"__module__": "shop"})
    assert repr(subclass()).startswith("<shop.Producer object at 0x")


@pytest.mark.slow
def test_the_errors_of_brokers_need_no_client():
    script = "import sys; from minikafka.errors import NotCoordinator; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-P", "-c", script], text=True).split()
    assert not list(filter(re.compile(r"minikafka\.(client|worker|tasks|testing)").match, loaded))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("imports", "expected"),
    [
        ("from minikafka.sync import AdminClient, Consumer, Producer, ShareConsumer", ""),
        (
            "from minikafka.tasks import Queue, Retry",
            "calls dead_letters dead_letters.resend_log handler lifespan_state stacks",
        ),
    ],
    ids=["clients", "queue"],
)
def test_a_program_without_a_worker_does_not_load_its_parts(imports: str, expected: str):
    script = f"import sys; {imports}; print(*sys.modules)"
    output = subprocess.check_output([sys.executable, "-P", "-c", script], text=True)
    assert sorted(re.findall(r"minikafka\.worker\.(\S+)", output)) == expected.split()
