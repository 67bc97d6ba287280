"""Converts the arguments of a task whose annotations have a type that JSON lacks.

    annotation                               its argument
    none, or only JSON's own types           passes as it is, and is not validated
    has another type that pydantic knows     is converted to JSON, and back in the worker
    is not resolvable, or unknown to it      passes as it is; if it was converted, the job waits

The decision depends only on the annotation, so that senders and workers agree. It is made at the
first job, because a class may be defined after its task.

For `UUID | str`, JSON alone does not tell a UUID from a string that looks like one. So the member
`typed` of a job's envelope has a note, which names arguments by their position or keyword:

    converted   a list of the arguments that were not plain JSON
    unset       for those with unset fields, a tree as in unset_fields
    zones       for those with a `ZoneInfo` in a time, a tree as in zone_notes

    job                           plain JSON that has the type     a key that no field takes
    with a note                   stays as it is                   the job waits
    without a note or an origin   stays as it is                   is ignored
    with only an origin: 0.12.0   stays if UNCONVERTED lists it    is ignored
"""

import copy
import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, cast

from ..typed_values.annotations import is_plain, resolved
from ..typed_values.arguments import as_parsed, check_argument, is_plain_json, plain_form
from ..typed_values.comparison import SIMPLE, is_named_tuple, parts_of
from ..typed_values.conversion import Conversion, Reading, unequal
from ..typed_values.layouts import Layouts
from ..typed_values.unset_fields import UnsetFields
from ..typed_values.zone_notes import ZoneNotes
from .calling import unfitting_arguments
from .functions import Parameters, Place, namespaces_of
from .job import Job

UNCONVERTED: Final = "minikafka-unconverted"
"""The member of a job's metadata that lists the arguments that 0.12.0 has not converted."""

_CONVERTED: Final = Reading(takes_all=True, was_plain=False, is_job=True)
_PLAIN: Final = Reading(takes_all=True, was_plain=True, is_job=True)
_WITHOUT_NOTE: Final = Reading(was_plain=True, is_job=True)
_AS_IN_0_12: Final = Reading(is_exact=False, is_job=True)
_OTHER_TYPE: Final = object()
_NEEDS_KEYWORD: Final = "a decorator may pass it to another parameter: pass it as a keyword"


class _Type(Conversion):
    """The annotation of a parameter that needs a conversion."""

    def __init__(self, annotation: Any) -> None:
        super().__init__(annotation, _CONVERTED)
        self._layouts = Layouts(self.field_keys)
        self._unset, self._zones = UnsetFields(self._layouts), ZoneNotes(self._layouts)

    def as_it_is(self, plain: object) -> Any:
        """Return plain JSON if it already has this type; otherwise _OTHER_TYPE."""
        try:  # A validator may change its input.
            found = self.validated(plain if type(plain) is str else copy.deepcopy(plain))
        except Exception:  # noqa: BLE001 - a validator may not expect this input
            return _OTHER_TYPE
        return found if self.difference(plain, found) is None else _OTHER_TYPE

    def simplified(self, value: object) -> object:
        """Return the plain form of a `StrEnum` or the like for `UUID | str`; otherwise `value`."""
        if type(value) in SIMPLE or not isinstance(value, (str, int)):
            return value
        plain = plain_form(value)
        fits = self.difference(value, plain) is None and self.as_it_is(plain) is not _OTHER_TYPE
        return plain if fits else value

    def checked_plain(self, value: object, name: str, is_certain: bool) -> object:
        """Return what to send for plain JSON; raises TypeError unless a worker takes it.

        That is the value itself, unless it has items for a named tuple, which need their names.
        """
        parsed = as_parsed(value)
        if self.as_it_is(parsed) is not _OTHER_TYPE:
            return value
        has_type = parsed != value and self.as_it_is(value) is not _OTHER_TYPE  # with its tuples
        if not (has_type or is_certain):
            raise TypeError(f"{name} is not converted, because {_NEEDS_KEYWORD}")
        try:
            arrived = self.convert(parsed, name, _PLAIN)
        except ValueError as error:
            raise TypeError(str(error)) from None
        if has_type and (found := self.difference(value, arrived)):
            raise unequal(name, found)
        return arrived if self.has_named_tuples and _has_named_tuple(arrived) else value

    def write(self, value: object, name: str, key: int | str, note: dict[str, Any]) -> object:
        """Return the JSON of an argument, and add it to a job's note; raises TypeError."""
        data, arrived = self.round_trip(value, name)
        parsed = self.parse(data)
        # Only a value that has not arrived equal is searched for zones, which saves time.
        if (found := self.difference(value, arrived)) and (zones := self._zones.note(value)):
            note.setdefault("zones", {})[str(key)] = zones
            try:
                found = self.difference(value, self._with_zones(arrived, zones, parsed, name))
            except ValueError as error:
                raise TypeError(str(error)) from None
        if found:
            raise unequal(name, found)
        note["converted"].append(key)
        if self._layouts.has_models and (unset := self._unset.note(value)):
            note.setdefault("unset", {})[str(key)] = unset
        return parsed

    def read(self, value: object, name: str, place: Place, job: Job) -> object:
        """Return an argument of a job as the task gets it; raises ValueError."""
        note, key = job.typed, place.key
        if note is None and job.origin:
            is_listed = key in _member_of(job.metadata, UNCONVERTED, [])
            if is_listed and self.as_it_is(value) is not _OTHER_TYPE:
                return value
            return self.convert(value, name, _AS_IN_0_12)
        if note and key in _member_of(note, "converted", []):
            found = self.convert(value, name, _CONVERTED, job.envelope)
            if "zones" in note and (zones := _member_of(note, "zones", {}).get(str(key))):
                found = self._with_zones(found, zones, value, name)
            if "unset" in note:
                self._unset.apply(found, _member_of(note, "unset", {}).get(str(key)))
            return found
        if (found := self.as_it_is(value)) is not _OTHER_TYPE:
            return found
        if not (place.is_certain or note):  # The sender of a note has checked the position.
            raise ValueError(f"{name} is not converted, because {_NEEDS_KEYWORD}")
        return self.convert(value, name, _WITHOUT_NOTE if note is None else _PLAIN, job.envelope)

    def _with_zones(self, found: object, zones: object, parsed: object, name: str) -> object:
        """Return the value that was read from `parsed` with its zones; raises ValueError."""
        try:
            found = self._zones.applied(found, zones)
        except ValueError as error:
            raise ValueError(f"{name} cannot be converted, because {error}") from None
        if not self.runs_code:
            return found
        # Code such as `__post_init__` has computed with mere offsets, so it has to run again.
        found = self.convert_with_zones(parsed, name, self._zones.zones_in(found))
        return self._zones.applied(found, zones)


class _Decisions(NamedTuple):
    """What becomes of the arguments, by the names of the parameters."""

    conversions: dict[str, _Type]
    reasons: dict[str, str]
    """Why an annotation is of no use."""
    unusable: set[str]
    """Those whose annotation has failed here, although a sender may have used it."""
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

    def forget(self) -> None:
        """Look at the annotations again at the next job."""
        self._decisions, self.may_convert = None, True

    def to_json(
        self, args: Sequence[object], kwargs: Mapping[str, object]
    ) -> tuple[Sequence[object], Mapping[str, object], dict[str, Any] | None]:
        """Return the arguments and the note of a job; raises TypeError with the field."""
        if not (conversions := self._decided().conversions):
            return args, kwargs, None
        args, kwargs = list(args), dict(kwargs)
        note: dict[str, Any] = {"converted": []}
        for values, place, kind in self._typed(args, kwargs, conversions):
            value = kind.simplified(values[place.key])
            name = f"{self._task}(): argument {_name_of(place)}"
            if is_plain_json(plain := value):
                value = kind.checked_plain(plain, name, place.is_certain)
                if value is plain:
                    continue
            values[place.key] = kind.write(value, name, place.key, note)
        return args, kwargs, note

    def from_json(self, job: Job) -> tuple[Sequence[object], Mapping[str, object]]:
        """Return the arguments for the function; raises UnknownTask if they do not fit it."""
        decisions = self._decided()
        if decisions.unusable and job.typed:
            self._refuse_converted(job, _member_of(job.typed, "converted", []), decisions)
        if not (conversions := decisions.conversions):
            return job.args, job.kwargs
        args, kwargs = list(job.args), dict(job.kwargs)
        for values, place, kind in self._typed(args, kwargs, conversions):
            name = f"argument {_name_of(place)}"
            try:
                values[place.key] = kind.read(values[place.key], name, place, job)
            except ValueError as error:
                raise unfitting_arguments(self._task, error) from None
        return args, kwargs

    def explain_refusal(self, args: Sequence[object], kwargs: Mapping[str, object]) -> None:
        """If an argument is not JSON, raise a TypeError that says why it was not converted."""
        decisions = self._decided()
        places = {each.key: each for each in self._parameters.places(len(args), kwargs)}
        for key, value in *enumerate(args), *kwargs.items():
            place = places.get(key)
            reason = place and decisions.reasons.get(place.parameter.name)
            if decisions.conversions and isinstance(key, int) and not (place and place.is_certain):
                reason = _NEEDS_KEYWORD
            try:
                if reason:
                    name = _name_of(place) if place else str(cast("int", key) + 1)
                    check_argument(self._task, name, value)
            except TypeError as error:
                raise TypeError(f"{error}. It was not converted, because {reason}") from None

    def _refuse_converted(self, job: Job, converted: list[Any], decisions: _Decisions) -> None:
        """Raise UnknownTask if the sender has converted an argument that would stay JSON here."""
        for place in self._parameters.places(len(job.args), job.kwargs):
            if place.key in converted and (name := place.parameter.name) in decisions.unusable:
                reason = decisions.reasons[name]
                problem = f"argument {_name_of(place)} cannot be converted, because {reason}"
                raise unfitting_arguments(self._task, ValueError(problem))

    def _typed(
        self, args: list[Any], kwargs: dict[str, Any], conversions: Mapping[str, _Type]
    ) -> Iterator[tuple[Any, Place, _Type]]:
        """Yield each argument to convert: its list or dict, its place there, and its type."""
        for place in self._parameters.places(len(args), kwargs):
            if (kind := conversions.get(place.parameter.name)) is not None:
                values: Any = args if isinstance(place.key, int) else kwargs
                # Many programs write `when: date = None`.
                if place.parameter.default is not None or values[place.key] is not None:
                    yield values, place, kind

    def _decided(self) -> _Decisions:
        known = self._decisions
        if known is None or not self._namespace.keys().isdisjoint(known.missing_names):
            known = self._decisions = self._decide()
            self.may_convert = bool(known.conversions or known.unusable)
        return known

    def _decide(self) -> _Decisions:
        found = _Decisions({}, {}, set(), [])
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
                    found.conversions[name] = _Type(annotation)
            except Exception as error:  # noqa: BLE001 - an annotation can be any expression
                found.reasons[name] = f"the annotation is not usable at run time: {error}"
                found.unusable.add(name)
                if (
                    isinstance(error, NameError)
                    and error.name
                    and error.name not in self._namespace
                ):
                    found.missing_names.append(error.name)
        return found


def _has_named_tuple(value: object) -> bool:
    return is_named_tuple(type(value)) or any(_has_named_tuple(e) for _, e in parts_of(value))


def _name_of(place: Place) -> str:
    """Return how messages call an argument; one of `*args` has its number, from 1 on."""
    key, parameter, is_certain = place
    if isinstance(key, str):
        return key
    is_named = is_certain and parameter.kind is not parameter.VAR_POSITIONAL
    return parameter.name if is_named else str(key + 1)


def _member_of[Member: (list[Any], dict[str, Any])](
    members: Mapping[str, Any], name: str, empty: Member
) -> Member:
    """Return a list or a dict in a job, which another program may have written wrongly."""
    return found if isinstance(found := members.get(name), type(empty)) else empty
