"""A `dataclass` decorator that compiles nothing at import, for the modules that a node starts with.

The standard decorator compiles up to six methods per class, which would take a third of a node's
start. Here it only collects the fields, so `fields`, `replace` and `asdict` work as usual.
`__init__` is compiled on first use, and the other methods need no compilation.

Left out: `__post_init__`, `InitVar`, and classes without slots. A subclass must use this decorator
too, so public classes use the standard one.
"""

import dataclasses
import operator
import reprlib
from collections.abc import Callable
from typing import Any, Literal, NoReturn, dataclass_transform

_ORDER = ("__lt__", "__le__", "__gt__", "__ge__")


@dataclass_transform(field_specifiers=(dataclasses.field,))
def dataclass[T](
    *,
    slots: Literal[True],
    frozen: bool = False,
    eq: bool = True,
    order: bool = False,
    repr: bool = True,
    kw_only: bool = False,
) -> Callable[[type[T]], type[T]]:
    """Declare a class like `dataclasses.dataclass`; methods that the class defines are kept."""
    collect_fields = dataclasses.dataclass(
        init=False, repr=False, eq=False, slots=slots, kw_only=kw_only
    )

    def declare(cls: type[T]) -> type[T]:
        if hasattr(cls, "__post_init__"):
            raise TypeError(f"{cls.__name__} has __post_init__: use dataclasses.dataclass")
        cls.__doc__ = cls.__doc__ or cls.__name__  # The default, its signature, is slow to compute.
        cls = collect_fields(cls)
        methods: dict[str, object] = {"__init__": _LazyInit(cls, frozen)}
        if repr:
            methods["__repr__"] = _repr
        if eq:
            methods |= _comparisons(cls, frozen, order)
        if frozen:
            methods |= {"__setattr__": _refuse, "__delattr__": _refuse, "__setstate__": _set_state}
        for name, method in methods.items():
            if vars(cls).get(name) is None:
                setattr(cls, name, method)
        return cls

    return declare


class _LazyInit:
    """A descriptor that replaces itself with the compiled `__init__` on first use."""

    def __init__(self, cls: type, frozen: bool) -> None:
        self._cls, self._frozen = cls, frozen

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        init = _compile_init(self._cls, self._frozen)
        setattr(self._cls, "__init__", init)  # noqa: B010
        return init.__get__(instance, owner)


def _compile_init(cls: type, frozen: bool) -> Any:
    names: dict[str, Any] = {"_set": object.__setattr__, "_MISSING": dataclasses.MISSING}
    positional: list[str] = []
    keywords: list[str] = []
    body: list[str] = []
    for field in dataclasses.fields(cls):
        name = parameter = value = field.name
        if field.default is not dataclasses.MISSING:
            names[f"_default_{name}"] = field.default
            parameter, value = f"{name}=_default_{name}", name if field.init else f"_default_{name}"
        elif field.default_factory is not dataclasses.MISSING:
            names[f"_new_{name}"] = field.default_factory
            parameter, value = f"{name}=_MISSING", f"_new_{name}()"
            value += f" if {name} is _MISSING else {name}" if field.init else ""
        if field.init:
            (keywords if field.kw_only else positional).append(parameter)
        body.append(f"_set(self, {name!r}, {value})" if frozen else f"self.{name} = {value}")
    parameters = ", ".join(["self", *positional, *(["*", *keywords] if keywords else [])])
    source = f"def __init__({parameters}): {'; '.join(body) or 'pass'}"
    # The source is safe to execute: its names come from the class, not from the network. It is
    # compiled first, because executing a string at exit makes CPython forget an unhandled Ctrl-C.
    exec(compile(source, f"<{cls.__qualname__}>", "exec"), names)  # noqa: S102
    names["__init__"].__qualname__ = f"{cls.__qualname__}.__init__"
    return names["__init__"]


def _comparisons(cls: type, frozen: bool, order: bool) -> dict[str, object]:
    compared = [field.name for field in dataclasses.fields(cls) if field.compare]
    key: Callable[[Any], Any] = operator.attrgetter(*compared) if compared else lambda _: ()

    def comparison(compare: Callable[[Any, Any], bool]) -> Callable[[object, object], bool]:
        def method(self: object, other: object) -> bool:
            return compare(key(self), key(other)) if type(other) is type(self) else NotImplemented

        return method

    def hash_of(self: object) -> int:
        return hash(key(self))

    operators = ("__eq__", *_ORDER) if order else ("__eq__",)
    methods = {name: comparison(getattr(operator, name)) for name in operators}
    return {**methods, "__hash__": hash_of if frozen else None}


@reprlib.recursive_repr()
def _repr(self: Any) -> str:
    shown = (field.name for field in dataclasses.fields(self) if field.repr)
    arguments = ", ".join(f"{name}={getattr(self, name)!r}" for name in shown)
    return f"{type(self).__qualname__}({arguments})"


def _refuse(_self: object, name: str, _value: object = None) -> NoReturn:
    raise dataclasses.FrozenInstanceError(f"cannot change field {name!r}")


def _set_state(self: object, state: tuple[None, dict[str, Any]]) -> None:
    """Set the slots for `copy` and `pickle`, which would call `__setattr__` otherwise."""
    for name, value in state[1].items():
        object.__setattr__(self, name, value)
