"""A value arrives equal to what was sent, or its sender gets an error."""

import collections
import contextlib
import dataclasses
import enum
import json
import tempfile
from collections.abc import Callable, Iterable, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import GenericAlias, SimpleNamespace
from typing import Annotated, Any, NamedTuple, TypedDict, Union
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest
from hypothesis import HealthCheck, configuration, given, settings
from hypothesis import strategies as st
from test_tasks import Point, identity_task

import orrery
from orrery import outbox
from orrery._payloads import encode_request
from orrery.testing import JobRecorder, run_handler

PYDANTIC_VERSION = tuple(map(int, pydantic.VERSION.split(".")[:2]))

_cache = tempfile.TemporaryDirectory()
configuration.set_hypothesis_home_dir(_cache.name)
repeatable = settings(derandomize=True, database=None, deadline=None, suppress_health_check=list(HealthCheck))


class Color(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Box:
    content: Any


@dataclasses.dataclass
class LabeledBox(Box):
    label: str


class Account(pydantic.BaseModel, extra="allow"):
    user_id: int = pydantic.Field(default=0, alias="userId")
    note: str = pydantic.Field(default="", exclude=True)
    score: float | None = None
    _session: int = 0

    def sign_in(self) -> "Account":
        self._session = 1
        return self


class Row(pydantic.BaseModel, from_attributes=True):
    id: int


class Options(TypedDict):
    size: int


class Typed(NamedTuple):
    annotation: Any
    values: st.SearchStrategy[Any]


def generic(origin: type, *arguments: Typed) -> Any:
    return GenericAlias(origin, tuple(argument.annotation for argument in arguments))


def containers(items: st.SearchStrategy[Typed], keys: st.SearchStrategy[Typed]) -> st.SearchStrategy[Typed]:
    return st.one_of(
        items.map(lambda t: Typed(generic(list, t), st.lists(t.values, max_size=2))),
        keys.map(lambda t: Typed(generic(set, t), st.sets(t.values, max_size=2))),
        st.builds(lambda a, b: Typed(generic(tuple, a, b), st.tuples(a.values, b.values)), items, items),
        st.builds(
            lambda k, v: Typed(generic(dict, k, v), st.dictionaries(k.values, v.values, max_size=2)), keys, items
        ),
    )


def ambiguous(items: st.SearchStrategy[Typed]) -> st.SearchStrategy[Typed]:
    return st.one_of(
        items.map(lambda t: Typed(Any, t.values)),
        items.map(lambda t: Typed(Box, st.builds(Box, t.values))),
        st.builds(lambda a, b: Typed(Union[a.annotation, b.annotation], a.values | b.values), items, items),
    )


exact_scalars = st.sampled_from(
    [
        *(Typed(t, st.from_type(t)) for t in (int, bool, bytes, date, datetime, UUID, Color)),
        Typed(str, st.text('1a"\\\0é😀')),
        Typed(float, st.floats(allow_nan=False, allow_infinity=False)),
        Typed(Decimal, st.decimals(allow_nan=False, allow_infinity=False)),
    ]
)
scalars = exact_scalars | st.sampled_from(
    [
        Typed(None, st.none()),
        Typed(float, st.floats() | st.integers()),
        Typed(str, st.sampled_from(["\ud800", "\ud83d\ude00", "red", "2030-01-01"])),
        Typed(timedelta, st.timedeltas()),
        Typed(pydantic.SecretStr, st.just(pydantic.SecretStr("s"))),
    ]
)
exact_types = st.recursive(exact_scalars, lambda items: containers(items, exact_scalars), max_leaves=4)
all_types = st.recursive(scalars, lambda t: containers(t, scalars) | ambiguous(t), max_leaves=4)


def without_tuples(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: without_tuples(item) for key, item in value.items()}
    if isinstance(value, Box):
        return Box(without_tuples(value.content))
    return [without_tuples(item) for item in value] if isinstance(value, (list, tuple)) else value


def through_task(annotation: Any, value: Any) -> Any:
    app = orrery.App()
    with JobRecorder(app):
        return identity_task(annotation, app).enqueue(value).wait()


def through_step(value: Any) -> Any:
    seen = []
    first = run_handler(lambda job: seen.append(job.step("s", lambda: value)))
    assert first.result is None
    run_handler(lambda job: seen.append(job.step("s", lambda: None)), steps=first.steps)
    assert seen[0] == seen[1]
    return seen[0]


PLAIN_PATHS: list[Callable[[Any], Any]] = [
    lambda value: json.loads(outbox._encode(orrery.Submission("t", value)))["payload"],
    lambda value: run_handler(lambda job: job.payload, value).result,
    lambda value: run_handler(lambda job: job.wait_for("w", "s"), signals={"s": [value]}).result,
]


@settings(repeatable, max_examples=150)
@given(exact_types, st.data())
def test_exactly_annotated_value_arrives_equal(typed: Typed, data: st.DataObject) -> None:
    value = data.draw(typed.values)
    assert through_task(typed.annotation, value) == value


@settings(repeatable, max_examples=400)
@given(all_types, st.data())
def test_task_value_arrives_equal_or_is_rejected(typed: Typed, data: st.DataObject) -> None:
    value = data.draw(typed.values)
    with contextlib.suppress(TypeError):  # an error in the worker would be a Failure
        assert without_tuples(through_task(typed.annotation, value)) == without_tuples(value)


@settings(repeatable, max_examples=200)
@given(st.lists(all_types.flatmap(lambda typed: typed.values), max_size=1))
def test_plain_value_arrives_equal_or_is_rejected(value: Any) -> None:
    expected, survives = without_tuples(value), False
    with contextlib.suppress(TypeError, ValueError):
        survives = json.loads(json.dumps(value, allow_nan=False, ensure_ascii=False).encode()) == expected
    with contextlib.nullcontext() if survives else contextlib.suppress(orrery.Failure):
        assert through_step(value) == expected
    returned = run_handler(lambda job: value)
    assert returned.result == expected if survives else returned.warning
    for send in PLAIN_PATHS:
        with contextlib.nullcontext() if survives else contextlib.suppress(TypeError, ValueError, orrery.Failure):
            assert send(value) == (expected if survives else json.loads(encode_request(value)))


@pytest.mark.parametrize(
    "annotation, value, message",
    [
        (dict, {"ids": {1}}, "value.ids: set would arrive as list"),
        (dict, {1: "a", "1": "b"}, "key 1"),
        (Any, time(9, tzinfo=ZoneInfo("Europe/Paris")), "time would arrive as str"),
        (list, [(n for n in [1])], "generator would arrive as list"),
        (Iterable[int], (n for n in [1]), "iterator"),
        (str | bytes, b"a", "bytes would arrive as str"),
        (Box, LabeledBox(1, "a"), "LabeledBox would arrive as Box"),
        (Account, Account(note="a"), "value.note"),
        (Account, Account().sign_in(), "value._session"),
        (Account, Account.model_validate({"more": {1}}), "value.more: set"),
        (list[Options], [{"size": 1, "more": 2}], "more"),
        pytest.param(
            collections.deque[Options],
            collections.deque([{"size": 1, "more": 2}]),
            "more",
            marks=pytest.mark.skipif(PYDANTIC_VERSION < (2, 14), reason="strict mode rejects every deque"),
        ),
        (Row | dict[str, Any], {"id": 1, "more": 2}, "dict would arrive as Row"),
        (list[Account | dict[str, Any]], [{"score": 1.0}], "dict would arrive as Account"),
        (ZoneInfo | str, "UTC", "str would arrive as ZoneInfo"),
        (time, time(9, tzinfo=ZoneInfo("Europe/Paris")), "would change"),
        (set[float], {2**53 + 1}, "rounded"),
        (set[tuple[float]], {(2**53 + 1,)}, "rounded"),
        (list[float], [2**53 + 1], "rounded"),
    ],
)
def test_changed_argument_is_rejected(annotation: Any, value: Any, message: str) -> None:
    with pytest.raises(TypeError, match=message):
        identity_task(annotation).submission(value)


@pytest.mark.parametrize(
    "value",
    [
        *(UUID(int=1), datetime(2030, 1, 2, 3), date(2030, 1, 2), time(3, 4), Decimal("0.10"), b"\xff"),
        datetime.fromisoformat("2030-01-02T03:04:05.000006+05:30"),
        {"$python.date": "2030-01-02"},
        {"$$python.date": date(2030, 1, 2)},
        {"$python.other": {"$python.uuid": 1}},
    ],
)
def test_unannotated_value_survives(value: Any) -> None:
    nested = {"rows": [{"value": value}]}
    for annotation, sent in [(Any, value), (dict, nested), (dict[str, list[Any]] | None, nested)]:
        assert repr(through_task(annotation, sent)) == repr(through_step(sent)) == repr(sent)


@dataclasses.dataclass
class Square:
    side: int
    area: int = dataclasses.field(init=False)

    def __post_init__(self) -> None:
        self.area = self.side**2


def test_derived_field_is_not_an_unknown_field() -> None:
    assert through_task(Square, Square(2)) == Square(2)


@pytest.mark.parametrize(
    "annotation, payload",
    [
        (int, {"value": 1, "added": 2}),
        (int, {}),
        (Color, {"value": "green"}),
        (list[Box], {"value": [{"content": 1, "added": 2}]}),
        (Options, {"value": {"size": 1, "added": 2}}),
        (Any, {"value": {"$python.added": ""}}),
    ],
)
def test_payload_of_another_version_is_left_for_a_retry(annotation: Any, payload: Any) -> None:
    error = run_handler(identity_task(annotation), payload).error
    assert isinstance(error, orrery.Failure) and (error.kind, error.permanent) == ("bad_payload", False)


def test_model_ignores_new_fields_only_on_request() -> None:
    class Line(pydantic.BaseModel):
        size: int = pydantic.Field(alias="Size")

    class TolerantLine(Line, extra="ignore"):
        pass

    payload = {"value": {"1": [{"Size": 1, "added": 2}]}}
    assert "unknown fields ['added']" in str(run_handler(identity_task(dict[int, list[Line]]), payload).error)
    assert run_handler(identity_task(dict[int, list[TolerantLine]]), payload).error is None


REPEATED_HOUR = datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Paris"))


@pytest.mark.parametrize(
    "annotation, value, expected",
    [
        (Sequence[int], (1,), [1]),
        (Any, Point(1, b""), [1, b""]),
        (tuple[int, bytes], Point(1, b""), (1, b"")),
        (Sequence[int | bytes], Point(1, b""), [1, b""]),
        (Any, collections.Counter("a"), {"a": 1}),
        (Account, Account(userId=1), Account(userId=1)),
        (Annotated[str, pydantic.AfterValidator(lambda text: text.lower())], "A", "a"),
        (datetime, REPEATED_HOUR, datetime.fromisoformat("2030-10-27T02:30+01:00")),
        (dict[datetime, int], {REPEATED_HOUR: 1}, {datetime.fromisoformat("2030-10-27T02:30+01:00"): 1}),
        (Annotated[str | None, pydantic.AfterValidator(lambda text: text or None)], "", None),
        (Row, SimpleNamespace(id=1, more=2), Row(id=1)),
    ],
)
def test_documented_conversions(annotation: Any, value: Any, expected: Any) -> None:
    assert through_task(annotation, value) == expected


@pytest.mark.parametrize("value", [{1: "a"}, {"at": object()}])
def test_changed_value_is_not_sent(value: Any) -> None:
    with orrery.Client("http://127.0.0.1:1", timeout=0.1) as client:
        senders: list[Callable[[], Any]] = [
            lambda: client.submit("t", value),
            lambda: client.signal(1, "s", value),
            lambda: client.invoke("t", value),
            lambda: list(client.call("t", sentinel=value)),
            lambda: client.start_run("w", value),
            lambda: client.preview_schedule({"expressions": ["@daily"], "template": {"type": "t", "payload": value}}),
            lambda: run_handler(lambda job: None, input=[value]),
            lambda: run_handler(lambda job: None, desired_state=value),
        ]
        for send in senders:
            with pytest.raises(TypeError, match="JSON"):
                send()
