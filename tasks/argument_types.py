"""Converts the arguments of a task whose annotations have a type that JSON lacks.

    annotation                               its argument
    none, or only JSON's own types           passes as it is, and is not validated
    has another type that pydantic knows     is converted to JSON, and back in the worker
    is not resolvable, or unknown to it      passes as it is

The decision depends only on the annotation, so that senders and workers agree. It is made at the
first job, because a class may be defined after its task.
"""

import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, cast

from ..client.conversion import Conversion, difference
from .annotations import is_plain, resolved
from .arguments import check_argument, is_plain_json
from .calling import unfitting_arguments
from .functions import Parameters, namespaces_of
from .job import Job

UNCONVERTED: Final = "minikafka-unconverted"
"""The member of a job's metadata that lists the arguments that a worker must not convert.

For `UUID | str`, JSON alone does not tell a UUID from a string that looks like one.
"""


class _Decisions(NamedTuple):
    """What becomes of the arguments, by the names of the parameters."""

    conversions: dict[str, Conversion]
    reasons: dict[str, str]
    """Why an annotation is of no use."""
    missing_names: list[str]
    """The undefined names in annotations. The module may define them later."""


class ArgumentTypes:
    """Converts the arguments of one task."""

    def __init__(self, task: str, function: Callable[..., object], parameters: Parameters) -> None:
        """Look at no annotation yet."""
        self.may_convert = True
        """False once it is certain that no parameter needs a conversion, which saves time."""
        self._task = task
        self._function = function
        self._parameters = parameters
        self._namespace: dict[str, Any] = {}
        self._decisions: _Decisions | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        """Let another process make its own conversions."""
        return ArgumentTypes, (self._task, self._function, self._parameters)

    def to_json(
        self, args: Sequence[object], kwargs: Mapping[str, object], metadata: Mapping[str, object]
    ) -> tuple[Sequence[object], Mapping[str, object], Mapping[str, object]]:
        """Return the arguments and metadata of a job; raises TypeError, and names the field."""
        if UNCONVERTED in metadata:  # A task may pass its own metadata on.
            metadata = {key: each for key, each in metadata.items() if key != UNCONVERTED}
        if not (conversions := self._decided().conversions):
            return args, kwargs, metadata
        args, kwargs = list(args), dict(kwargs)
        unconverted: list[int | str] = []
        for values, key, name, conversion in self._typed(args, kwargs, conversions):
            value, where = values[key], f"{self._task}(): argument {name}"
            if not is_plain_json(value):
                values[key] = conversion.encode(value, where)[1]
                continue
            try:
                arrived = conversion.convert(value, where)
            except ValueError as error:
                raise TypeError(str(error)) from None
            if difference(value, arrived) is not None and conversion.is_instance(value):
                unconverted.append(key)
        return args, kwargs, {**metadata, UNCONVERTED: unconverted} if unconverted else metadata

    def from_json(self, job: Job) -> tuple[Sequence[object], Mapping[str, object]]:
        """Return the arguments for the function; raises UnknownTask if they do not fit it."""
        if not (conversions := self._decided().conversions):
            return job.args, job.kwargs
        args, kwargs = list(job.args), dict(job.kwargs)
        unconverted = job.metadata.get(UNCONVERTED)
        for values, key, name, conversion in self._typed(args, kwargs, conversions):
            is_listed = isinstance(unconverted, list) and key in unconverted
            if is_listed and conversion.is_instance(values[key]):
                continue
            try:
                values[key] = conversion.convert(values[key], f"argument {name}")
            except ValueError as error:
                raise unfitting_arguments(self._task, error) from None
        return args, kwargs

    def explain_refusal(self, args: Sequence[object], kwargs: Mapping[str, object]) -> None:
        """If an argument is not JSON, raise a TypeError that says why it was not converted."""
        reasons = self._decided().reasons
        for key, parameter in self._parameters.places(len(args), kwargs):
            if (reason := reasons.get(parameter.name)) is not None:
                try:
                    value = args[key] if isinstance(key, int) else kwargs[key]
                    check_argument(self._task, _name_of(key, parameter), value)
                except TypeError as error:
                    raise TypeError(f"{error}. It was not converted, because {reason}") from None

    def _typed(
        self, args: list[Any], kwargs: dict[str, Any], conversions: Mapping[str, Conversion]
    ) -> Iterator[tuple[Any, int | str, str, Conversion]]:
        """Yield each argument to convert: its list or dict, its key there, and its name."""
        for key, parameter in self._parameters.places(len(args), kwargs):
            if (conversion := conversions.get(parameter.name)) is not None:
                values = args if isinstance(key, int) else kwargs
                # Many programs write `when: date = None`.
                if parameter.default is not None or cast("Any", values)[key] is not None:
                    yield values, key, _name_of(key, parameter), conversion

    def _decided(self) -> _Decisions:
        known = self._decisions
        if known is None or not self._namespace.keys().isdisjoint(known.missing_names):
            known = self._decisions = self._decide()
            self.may_convert = bool(known.conversions or known.missing_names)
        return known

    def _decide(self) -> _Decisions:
        found = _Decisions({}, {}, [])
        self._namespace, local = namespaces_of(self._function)
        for parameter in self._parameters.all:
            name = parameter.name
            if parameter.annotation is inspect.Parameter.empty:
                found.reasons[name] = "the parameter has no annotation"
                continue
            try:
                if is_plain(annotation := resolved(parameter.annotation, self._namespace, local)):
                    found.reasons[name] = "the annotation has only types of JSON"
                else:
                    found.conversions[name] = Conversion(annotation)
            except Exception as error:  # noqa: BLE001 - an annotation can be any expression
                found.reasons[name] = f"the annotation is not usable at run time: {error}"
                if (
                    isinstance(error, NameError)
                    and error.name
                    and error.name not in self._namespace
                ):
                    found.missing_names.append(error.name)
        return found


def _name_of(key: int | str, parameter: inspect.Parameter) -> str:
    """Return how messages call an argument; one of `*args` has its number, from 1 on."""
    if isinstance(key, str):
        return key
    return str(key + 1) if parameter.kind is parameter.VAR_POSITIONAL else parameter.name
