"""Inspects the function of a task: its name, its parameters, and its code."""

import inspect
import logging
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from traceback import walk_tb
from types import CodeType
from typing import Any, Final, NamedTuple, cast

from ..client.options.signatures import signature_of
from ..hosting.callables import is_generator

log = logging.getLogger("minikafka.tasks")

MAX_SHAPES: Final = 1000
"""How many combinations of argument count and keyword names are cached as valid.

A function with `**kwargs` has any number of them.
"""

_POSITIONAL: Final = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
_VARIADIC: Final = (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD)


class Place(NamedTuple):
    """Where an argument of a call goes."""

    key: int | str
    """Its position or keyword."""
    parameter: inspect.Parameter
    is_certain: bool = True
    """False if a decorator that supplies an argument would move it to a later parameter."""


class Parameters:
    """Checks that the arguments of a job fit the signature of a function, and caches the result."""

    def __init__(self, function: Callable[..., object]) -> None:
        """Use the signature of `function`, or of what it wraps if it takes `*args, **kwargs`."""
        self._function = function
        outer = _signature_or_none(function, follow_wrapped=False)
        self._accepts_any = (
            outer is not None
            and tuple(each.kind for each in outer.parameters.values()) == _VARIADIC
        )
        is_hidden = outer is None or self._accepts_any
        self._signature = _signature_or_none(function, follow_wrapped=True) if is_hidden else outer
        self.all = list(self._signature.parameters.values()) if self._signature else []
        self.positional = [each.name for each in self.all if each.kind in _POSITIONAL]
        self._checked: set[tuple[object, ...]] = set()
        self._places: dict[tuple[object, ...], list[Place]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle no signature: an annotation with an undefined name cannot be pickled."""
        return Parameters, (self._function,)

    def check(self, task: str, args: Sequence[object], kwargs: Mapping[str, object]) -> None:
        """Raise TypeError if the arguments do not fit the function.

        If a decorator may still change them, only log a warning.
        """
        shape = (len(args), *kwargs)
        if shape in self._checked or self._signature is None:
            return
        try:
            self._signature.bind(*args, **kwargs)
        except TypeError as error:
            problem = f"{task}({', '.join(self._signature.parameters)}): {error}"
            if not self._accepts_any:
                raise TypeError(problem) from None
            log.warning(
                "%s. The job will fail unless a decorator adapts the arguments; if one does, "
                "declare the parameters of its wrapper to silence this warning",
                problem,
            )
        if len(self._checked) < MAX_SHAPES:
            self._checked.add(shape)

    def places(self, count: int, keywords: Collection[str]) -> list[Place]:
        """Return the parameters that get `count` positional arguments, and these keywords."""
        shape = (count, *keywords)
        if (found := self._places.get(shape)) is None:
            found = self._find_places(count, keywords)
            if len(self._places) < MAX_SHAPES:
                self._places[shape] = found
        return found

    def _find_places(self, count: int, keywords: Collection[str]) -> list[Place]:
        if (signature := self._signature) is None:
            return []
        try:
            bound = signature.bind(*range(count), **{each: each for each in keywords})
        except TypeError:  # A decorator may add arguments at any position.
            return [Place(each.name, each) for each in self.all if each.name in keywords]
        if count < len(self.positional):
            has_room = self.positional[count] not in keywords
        else:
            has_room = any(each.kind is each.VAR_POSITIONAL for each in self.all)
        may_move = range(len(self.positional) if self._accepts_any and has_room else 0)
        return [
            Place(key, parameter, key not in may_move)
            for parameter in self.all
            if (keys := bound.arguments.get(parameter.name)) is not None
            for key in (keys if parameter.kind in _VARIADIC else [keys])
        ]


def has_refused_arguments(function: Any, error: TypeError) -> bool:
    """Return whether Python has raised this error because a call does not fit the function.

    Python begins such a message with the function's name, and has not entered its body. The name
    rules out the errors of decorators, which may come after the body has run.
    """
    inner = _innermost(function)
    code, name = getattr(inner, "__code__", None), getattr(inner, "__qualname__", None)
    has_entered = any(frame.f_code is code for frame, _ in walk_tb(error.__traceback__))
    return not has_entered and str(error).startswith(f"{name}() ")


def require_runnable(function: Any) -> None:
    """Raise TypeError if a worker could not run this with the arguments of a job alone."""
    if _is_unbound_method(function):
        raise TypeError(
            f"the method {function.__qualname__} cannot be a task, because a job has no object to "
            "call it on: use a function, a static method, or `queue.task(instance.method)`"
        )
    if is_generator(function):
        raise TypeError("a task cannot be a generator, which no call runs: remove `yield`")
    if not callable(function):
        raise TypeError(f"a task must be a function; for a name, use task(name={function!r})")


def name_of(function: object, given: object) -> str:
    """Return the name of a task; raises ValueError if there is none."""
    name = getattr(function, "__name__", None) if given is None else given
    if not isinstance(name, str) or name in ("", "<lambda>"):
        raise ValueError(f"{function!r} needs a name as a task: use task(name=...)")
    return name


def module_of(function: object) -> str:
    """Return the name by which a worker imports the module of a function, also of a main script."""
    name = getattr(function, "__module__", None) or ""
    if name not in ("__main__", "__mp_main__"):
        return name
    module = sys.modules.get(name)
    if (spec := getattr(module, "__spec__", None)) is not None:
        return spec.name
    return inspect.getmodulename(getattr(module, "__file__", "")) or name


def namespaces_of(function: object) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the global names and the type parameters that a function's annotations can use."""
    inner = _innermost(function)
    module = sys.modules.get(getattr(inner, "__module__", None) or "")
    names = getattr(inner, "__globals__", None) or getattr(module, "__dict__", {})
    return names, {each.__name__: each for each in getattr(inner, "__type_params__", ())}


def code_of(function: object) -> CodeType | None:
    """Return the code that finally runs; a function in C has none."""
    return getattr(_innermost(function), "__code__", None)


def _innermost(function: Any) -> Any:
    """Return the function that finally runs, behind decorators, partials and callable objects."""
    inner = inspect.unwrap(function)
    if isinstance(inner, partial):
        return _innermost(cast("Any", inner).func)
    return inner if hasattr(inner, "__qualname__") else inspect.unwrap(inner.__call__)


def _is_unbound_method(function: Any) -> bool:
    if inspect.ismethod(function) or isinstance(function, staticmethod):
        return False
    if not inspect.isfunction(inner := inspect.unwrap(function)):
        return False
    scope = inner.__qualname__.rpartition(".")[0]
    first = next(iter(signature_of(inner).parameters), None)
    return bool(scope) and not scope.endswith("<locals>") and first in ("self", "cls")


def _signature_or_none(function: Any, follow_wrapped: bool) -> inspect.Signature | None:
    try:
        return signature_of(function, follow_wrapped=follow_wrapped)
    except ValueError:  # Functions in C may have none, such as the wrapper of `lru_cache`.
        return None
