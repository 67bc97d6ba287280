"""Lazy dataclasses behave like standard ones: most tests run with both decorators."""

import copy
import dataclasses
import pickle
from dataclasses import FrozenInstanceError, asdict, field, replace
from typing import Any

import pytest

from minikafka.protocol import lazy_dataclass
from minikafka.protocol.control import Refused, WhoVotes


@pytest.fixture(params=[dataclasses.dataclass, lazy_dataclass.dataclass], ids=["standard", "lazy"])
def dataclass(request: pytest.FixtureRequest) -> Any:
    return request.param


def test_the_constructor_takes_arguments_and_defaults(dataclass: Any) -> None:
    @dataclass(slots=True)
    class Member:
        name: str
        epoch: int = 0
        topics: list[str] = field(default_factory=list)
        beats: int = field(default=7, init=False)
        owned: list[int] = field(default_factory=list, init=False)

    assert asdict(Member("a")) == {"name": "a", "epoch": 0, "topics": [], "beats": 7, "owned": []}
    assert Member("a").topics is not Member("a").topics
    assert replace(Member("a", topics=["t"]), epoch=2) == Member("a", 2, ["t"])
    for wrong in ({}, {"name": "a", "beats": 1}, {"name": "a", "unknown": 1}):
        with pytest.raises(TypeError, match="Member"):
            Member(**wrong)
    with pytest.raises(TypeError):
        hash(Member("a"))


def test_a_subclass_has_its_own_constructor(dataclass: Any) -> None:
    @dataclass(frozen=True, slots=True)
    class Base:
        first: int = 1

    @dataclass(frozen=True, slots=True, kw_only=True)
    class Derived(Base):
        second: int

    class Plain(Base):
        pass

    assert asdict(Plain(5)) == asdict(Base(5)) == {"first": 5}
    assert asdict(Derived(3, second=4)) == {"first": 3, "second": 4}
    assert Plain(5) != Base(5)
    with pytest.raises(TypeError):
        Derived(3, 4)


def test_frozen_objects_are_values(dataclass: Any) -> None:
    @dataclass(frozen=True, slots=True, order=True)
    class Position:
        epoch: int
        offset: int
        note: str = field(default="", compare=False)

    position = Position(1, 9, "a")
    assert len({position, Position(1, 9, "b"), Position(1, 8)}) == 2
    assert Position(1, 8) < position <= position < Position(2, 0)
    assert position != (1, 9)
    assert copy.deepcopy(position).note == "a"
    with pytest.raises(FrozenInstanceError):
        position.epoch = 2
    with pytest.raises(FrozenInstanceError):
        del position.epoch


def test_repr_hides_fields_and_own_methods_stay(dataclass: Any) -> None:
    @dataclass(slots=True, eq=False)
    class Login:
        user: str
        password: str = field(repr=False)

    @dataclass(frozen=True, slots=True)
    class Hidden:
        text: str

        def __repr__(self) -> str:
            return "hidden"

    assert repr(Login("a", "b")).endswith(".Login(user='a')")
    assert len({Login("a", "b"), Login("a", "b")}) == 2
    assert repr(Hidden("a")) == "hidden"


@pytest.mark.parametrize("message", [WhoVotes(), Refused("NOT_CONTROLLER", "ask node 2")])
def test_frozen_objects_can_be_pickled(message: object) -> None:
    assert pickle.loads(pickle.dumps(message)) == message  # noqa: S301


def test_post_init_is_refused_because_it_would_not_run() -> None:
    class Checked:
        def __post_init__(self) -> None:
            raise ValueError

    with pytest.raises(TypeError, match="Checked"):
        lazy_dataclass.dataclass(slots=True)(Checked)
