"""Attributes beside fields, time zones and the names in named tuples arrive, or are refused."""

import functools
import json
import logging
import threading
from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import InitVar, dataclass, field, make_dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from typing import Annotated, Any, NamedTuple, NotRequired, TypedDict
from zoneinfo import ZoneInfo

import pytest
from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    Field,
    RootModel,
    SerializeAsAny,
    create_model,
)

from minikafka.serializers import json_serializer_for
from minikafka.tasks import Job, UnknownTask

from .typed_tasks import Patch, foreign_job, in_a_job, in_a_record, task_for

BERLIN, PARIS = ZoneInfo("Europe/Berlin"), ZoneInfo("Europe/Paris")
NINE = datetime(2030, 3, 27, 9, tzinfo=BERLIN)
"""Summer time begins four days later."""
SAME_TEXT = [NINE, NINE.replace(tzinfo=PARIS), NINE.replace(tzinfo=timezone(timedelta(hours=1)))]


@pytest.fixture(params=[in_a_job, in_a_record])
def carry(request):
    return request.param


@dataclass
class Cart:
    user: str
    first: InitVar[str] = "bag"

    def __post_init__(self, first):
        self.items = [first]

    @functools.cached_property
    def token(self):
        return object()


class Counted:
    __slots__ = ("count",)


@dataclass(slots=True)
class Slotted(Counted):
    user: str


@dataclass
class Lines(list):
    title: str


class Amount(Decimal):
    __slots__ = ("currency",)


class Bill(NamedTuple):
    total: Decimal
    tip: Decimal = Decimal(0)


class NewBill(NamedTuple):
    total: Decimal
    discount: Decimal = Decimal(0)
    tip: Decimal = Decimal(0)


type AsAny[T] = SerializeAsAny[list[T]]


class Refund(NamedTuple):
    amount: Decimal
    fee: Decimal


class SignedBill(Bill):
    pass


def having(value, **attributes):
    for name, each in attributes.items():
        object.__setattr__(value, name, each)
    return value


@pytest.mark.parametrize(
    "value", [Cart("ada", "pears"), having(Cart("ada"), items=[]), having(Slotted("ada"), count=1)]
)
def test_an_attribute_that_would_be_reset_is_refused_with_the_remedy(carry, value):
    with pytest.raises(
        TypeError, match=r"\[0\]\.(items|count) .*field\(init=False, compare=False\)"
    ):
        carry(list[type(value)], [value])


@pytest.mark.parametrize(
    ("kind", "value", "path"),
    [
        (Patch, having(Patch(), _note="lost"), r"\._note"),
        (Patch, Patch().model_copy(update={"nmae": "Ada"}), r"\.nmae"),
        (SignedBill, having(SignedBill(Decimal(1)), signer="Ada"), r"\.signer"),
        (Bill, having(SignedBill(Decimal(1)), signer="Ada"), r"\.signer"),
        (Decimal, having(Amount(1), currency="JPY"), ""),
        (deque[date], deque([date.min], maxlen=3), r"\.maxlen"),
    ],
)
def test_so_is_an_attribute_of_another_class(carry, kind, value, path):
    with pytest.raises(TypeError, match=f"value{path} would not arrive equal"):
        carry(kind, value)


def test_so_is_an_attribute_that_only_the_receiver_would_have(carry):
    cart = Cart("ada")
    del cart.items
    with pytest.raises(TypeError, match=r"value\.items would not arrive equal"):
        carry(Cart, cart)


def test_so_are_the_items_of_a_dataclass_that_is_a_list(carry):
    lines = Lines("fruit")
    lines.append("pears")
    with pytest.raises(TypeError, match="would not arrive equal"):
        carry(Lines, lines)


def test_what_the_receiver_makes_again_is_no_obstacle(carry):
    @dataclass
    class Box[T]:
        cart: T

        def __post_init__(self):
            self.weight, self.log = float("nan"), logging.getLogger(__name__)

    sent = Box[Cart](Cart("ada"))
    assert sent.cart.token
    assert carry(Box[Cart], sent).cart.items == ["bag"]


@dataclass
class Tree:
    size: int
    children: list[Tree]

    def __post_init__(self):
        for child in self.children:
            child.parent = self


def test_attributes_may_form_cycles(carry):
    found = carry(Tree, Tree(0, [Tree(n, [Tree(1, [])]) for n in range(50)]))
    assert found.children[49].parent is found


@pytest.mark.parametrize("kind", [Any, threading.Lock, logging.Logger | None])
@pytest.mark.parametrize("options", [{}, {"slots": True}, {"frozen": True}])
def test_an_exempt_field_may_hold_anything(carry, kind, options):
    fields = [("day", date), ("own", kind, field(init=False, compare=False))]
    hook = {"__post_init__": lambda self: having(self, own=threading.Lock())}
    guarded = make_dataclass("Guarded", fields, namespace=hook, **options)
    sent = guarded(date.max)
    with sent.own:
        found = carry(guarded, sent)
    assert (found.day, found.own.locked()) == (date.max, False)


def test_an_exempt_field_may_be_unassigned(carry):
    lazy = make_dataclass("Lazy", [("day", date), ("own", int, field(init=False, compare=False))])
    assert vars(carry(lazy, lazy(date.max))) == {"day": date.max}


def test_a_record_still_has_an_exempt_field_with_a_json_form():
    @dataclass
    class Cached:
        hits: int = field(init=False, compare=False, default=0)

    sent = having(Cached(), hits=7)
    assert json_serializer_for(Cached)(sent) == b'{"hits":7}'
    assert in_a_record(Cached, sent).hits == in_a_job(Cached, sent).hits == 0


def test_another_field_of_an_unknown_class_is_still_unusable():
    with pytest.raises(TypeError, match="pydantic cannot convert"):
        json_serializer_for(make_dataclass("Guarded", [("own", threading.Lock)]))


@dataclass(frozen=True, slots=True)
class Slot:
    start: datetime


class Span(NamedTuple):
    start: datetime
    daily: time


class Dated(TypedDict):
    start: datetime


class Meeting(BaseModel, frozen=True, strict=True):
    start: datetime = Field(alias="Start")
    note: str = ""


class Open(BaseModel, extra="allow"):
    __pydantic_extra__: dict[str, datetime]


class OwnInit(BaseModel):
    start: datetime

    def __init__(self, **fields):
        super().__init__(**fields)


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (datetime, NINE),
        (datetime | str | None, NINE),
        (datetime, datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=BERLIN)),
        (datetime, datetime(2030, 3, 31, 2, 30, tzinfo=BERLIN)),
        (datetime, datetime(2030, 3, 31, 2, 30, fold=1, tzinfo=BERLIN)),
        (time, time(9, tzinfo=BERLIN)),
        (time, time(9, tzinfo=ZoneInfo("UTC"))),
        (list[time], [time(9, tzinfo=BERLIN), time(9)]),
        (tuple[datetime, ...], tuple(SAME_TEXT[:2])),
        (deque[datetime], deque([NINE])),
        (frozenset[Slot], frozenset({Slot(NINE)})),
        (set[datetime], {NINE}),
        (dict[datetime, datetime], {NINE: SAME_TEXT[1]}),
        (defaultdict[str, list[datetime]], defaultdict(list, {"": [NINE]})),
        (Dated, {"start": NINE}),
        (Span, Span(NINE, time(9, tzinfo=PARIS))),
        (Meeting, Meeting(Start=NINE)),
        (Open, Open(start=NINE)),
        (OwnInit, OwnInit(start=NINE)),
        (RootModel[list[datetime]], RootModel[list[datetime]]([NINE])),
        (Annotated[datetime, BeforeValidator(datetime.fromisoformat)], NINE),
    ],
)
def test_a_job_keeps_the_zone(kind, value):
    assert repr(in_a_job(kind, value)) == repr(value)


@pytest.mark.parametrize("kind", [datetime, Annotated[datetime, AfterValidator(lambda at: at)]])
def test_times_with_the_same_text_keep_their_own_zones(kind):
    found = in_a_job(list[kind], SAME_TEXT)
    assert [getattr(each.tzinfo, "key", None) for each in found] == [BERLIN.key, PARIS.key, None]


def test_the_zone_is_only_in_the_note_which_does_not_grow_with_a_list():
    job = task_for(list[Slot]).job([Slot(NINE)] * 100)
    assert job.args[0][0] == {"start": "2030-03-27T09:00:00+01:00"}
    assert job.typed["zones"] == {"0": [{"start": "Europe/Berlin"}]}


def test_post_init_computes_with_the_zone():
    @dataclass
    class Weekly:
        start: datetime

        def __post_init__(self):
            self.next = self.start + timedelta(weeks=1)

    assert in_a_job(Weekly, Weekly(NINE)).next.isoformat() == "2030-04-03T09:00:00+02:00"


def test_a_validator_computes_with_the_zone():
    def with_next(event):
        return having(event, next=event.start + timedelta(weeks=1))

    weekly = make_dataclass("Weekly", [("start", datetime)])
    found = in_a_job(Annotated[weekly, AfterValidator(with_next)], with_next(weekly(NINE)))
    assert found.next.isoformat() == "2030-04-03T09:00:00+02:00"


def test_a_new_time_in_a_typed_dict_does_not_get_the_zone_of_another():
    class Hours(TypedDict):
        start: time
        end: NotRequired[Annotated[time, Field(default=time(17))]]

    job = task_for(dict[str, time]).job({"start": time(9, tzinfo=BERLIN)})
    found = task_for(Hours).queue.call(job)
    assert [each.tzinfo for each in found.values()] == [BERLIN, None]


def test_a_worker_whose_validator_chooses_another_offset_keeps_that():
    worker = task_for(Annotated[datetime, AfterValidator(lambda at: at.astimezone(UTC))])
    assert worker.queue.call(task_for(datetime).job(NINE)).tzinfo is UTC


class Seasonal(tzinfo):
    """Has no fixed offset, like the zones of dateutil and pytz."""

    def utcoffset(self, at):
        return at and timedelta(hours=2 if 3 < at.month < 11 else 1)


def test_a_job_refuses_a_zone_of_another_library():
    with pytest.raises(TypeError, match=r"value\.start .*use `ZoneInfo"):
        in_a_job(Slot, Slot(NINE.replace(tzinfo=Seasonal())))


def test_a_job_refuses_a_time_of_day_that_would_move_to_the_other_repeated_hour():
    with pytest.raises(TypeError, match="would not arrive equal"):
        in_a_job(time, time(2, 30, fold=1, tzinfo=BERLIN))


def job_in(zone, text="2030-03-27T09:00:00+01:00"):
    return foreign_job(f'"{text}"', typed={"converted": [0], "zones": {"0": zone}})


@pytest.mark.parametrize("zone", ["Europe/Atlantis", "Europe", "../Berlin"])
def test_a_job_waits_for_a_worker_that_knows_its_zone(zone):
    with pytest.raises(UnknownTask, match=r"argument value .*time zone .* is unknown here"):
        task_for(datetime).arguments_of(job_in(zone))


@pytest.mark.parametrize("zone", [7, [], [None], {"": []}])
def test_a_damaged_note_of_a_zone_has_no_effect(zone):
    assert task_for(datetime).queue.call(job_in(zone)) == NINE


def test_a_time_keeps_its_instant_if_the_rules_of_its_zone_have_changed():
    found = task_for(datetime).queue.call(job_in(BERLIN.key, "2030-03-27T10:00:00+02:00"))
    assert repr(found) == repr(NINE)


@pytest.mark.parametrize(
    "bill", [Bill(Decimal(50), Decimal(5)), (Decimal(50), 5), (50, 5), ["50", 5]]
)
@pytest.mark.parametrize("container", [list, Sequence, AsAny])
def test_a_new_field_of_a_named_tuple_takes_no_value_of_another(bill, container):
    job = Job.parse(task_for(container[Bill | None]).job([bill, None]).envelope)
    assert task_for(container[NewBill | None]).queue.call(job) == [NewBill(50, tip=5), None]


def test_a_job_waits_for_a_worker_whose_named_tuple_has_its_field():
    with pytest.raises(UnknownTask, match=r"value\.discount would be lost"):
        task_for(Bill).arguments_of(task_for(NewBill).job(NewBill(Decimal(50))))


def test_a_waiting_list_is_read_by_position_and_a_record_stays_a_list():
    assert task_for(Bill).queue.call(foreign_job("[50, 5]", typed={"converted": [0]})) == (50, 5)
    assert json.loads(json_serializer_for(Bill)(Bill(Decimal(50)))) == ["50", "0"]


def test_zones_and_unset_fields_stay_with_their_names():
    class Before(NamedTuple):
        patch: Patch
        start: datetime

    class After(NamedTuple):
        start: datetime
        patch: Patch

    job = task_for(Before).job(Before(Patch(name="Ada"), NINE))
    found = task_for(After).queue.call(Job.parse(job.envelope))
    assert (found.start.tzinfo, found.patch.model_fields_set) == (BERLIN, {"name"})
    assert job.typed["unset"]["0"]["0"] == ["email"]  # Workers of 0.13.0 look at the position.


def test_a_named_tuple_does_not_arrive_as_another_one(carry):
    refund = Refund(Decimal(50), Decimal(5))
    with pytest.raises(TypeError, match="would not arrive equal"):
        carry(Bill, refund)
    assert type(in_a_job(Bill | Refund, refund)) is Refund
    for kind in Bill | Refund, tuple[Decimal, Decimal] | Refund:
        with pytest.raises(TypeError, match="would not arrive equal"):
            in_a_record(kind, refund)


def test_a_named_tuple_in_a_model_that_ignores_keys_loses_no_field():
    def task_with(kind):
        return task_for(create_model("Outer", __config__={"extra": "ignore"}, bill=kind))

    with pytest.raises(UnknownTask, match=r"bill\.discount would be lost"):
        task_with(Bill).arguments_of(task_with(NewBill).job({"bill": [50, 3, 5]}))
