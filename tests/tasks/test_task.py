"""What can be a task, and which function a job runs."""

import functools
import inspect
import pickle
from datetime import timedelta
from unittest import mock

import pytest

from minikafka.client.work.runners import Processes
from minikafka.tasks import Job, Queue, current_job, functions

reports = Queue("reports")


@reports.task
def report(): ...


@pytest.fixture
def queue(name: str) -> Queue:
    return Queue(name)


def result_of(task, *args):
    return task.queue.call(Job.parse(task.job(*args).envelope))


def double(number):
    return 2 * number


class Multiplier:
    def __init__(self, factor):
        self.factor = factor

    def __call__(self, number):
        return self.factor * number

    @classmethod
    def twice(cls, number):
        return 2 * number


@pytest.mark.parametrize(
    "function",
    [
        functools.lru_cache(double),
        functools.partial(max, 14),
        staticmethod(double),
        Multiplier(2),
        Multiplier(2).__call__,
        functools.cache(Multiplier(2).__call__),
        Multiplier.twice,
    ],
    ids=lambda function: type(function).__name__,
)
def test_what_can_be_called_can_be_a_task(queue, function):
    assert result_of(queue.task(name="task")(function), 7) == 14


@pytest.mark.parametrize(
    "method", [Multiplier.__call__, functools.cache(Multiplier.__call__), vars(Multiplier)["twice"]]
)
def test_a_method_without_its_object_is_refused(queue, method):
    with pytest.raises(TypeError, match="Multiplier"):
        queue.task(method)


def test_a_decorator_may_supply_an_argument(queue, caplog):
    task = queue.task(functools.wraps(double)(lambda *args, **kwargs: double(7, *args, **kwargs)))
    assert [result_of(task), result_of(task)] == [14, 14]
    assert len(caplog.records) == 1


def test_each_shape_of_arguments_is_checked_once(queue):
    task = queue.task(functools.lru_cache(double))
    task.job(1), task.job(number=1)
    with mock.patch.object(inspect.Signature, "bind", side_effect=AssertionError):
        task.using(metadata={"a": 1}).job(2), task.job(number=2)
    for args, kwargs in 2 * [((), {}), ((), {"other": 1}), ((1,), {"number": 1})]:
        with pytest.raises(TypeError):
            task.job(*args, **kwargs)


@pytest.mark.parametrize(
    "factory",
    [
        lambda factor: lambda number: factor * number,
        lambda factor: lambda number, factor=factor: factor * number,
        lambda factor: Multiplier(factor).__call__,
    ],
    ids=["closure", "default", "method"],
)
def test_each_task_of_a_factory_runs_its_own_jobs(queue, factory, caplog):
    tasks = [queue.task(name="times")(factory(each)).using(metadata={"a": 1}) for each in (2, 3, 4)]
    assert [result_of(each, 1) for each in tasks] == [2, 3, 4]
    assert [each.name for each in tasks] == ["times#1", "times#2", "times"]
    assert len(caplog.records) == 2


def define(queue: Queue, module: str):
    names = {"queue": queue, "__name__": module}
    exec(compile("@queue.task\ndef delete(): return __name__", module, "exec"), names)  # noqa: S102
    return names["delete"]


def test_only_the_same_module_may_define_a_task_again(queue, caplog):
    define(queue, "drafts"), define(queue, "drafts")
    with pytest.raises(ValueError, match="drafts"):
        define(queue, "accounts")
    assert (list(queue.tasks), caplog.records) == (["delete"], [])


def test_a_worker_warns_once_of_jobs_from_another_module(queue, caplog):
    define(queue, "accounts")
    job = Job.parse(define(Queue(queue.name), "drafts").job().envelope)
    assert [queue.call(job), queue.call(job)] == ["accounts"] * 2
    [warning] = caplog.messages
    assert "drafts" in warning


def test_a_stored_job_goes_only_to_a_queue_with_its_task(queue, queues):
    job = Job.parse(report.job().envelope)
    queue.task(double)
    with pytest.raises(ValueError, match="reports"):
        queue.enqueue_many([job])
    queue.task(report.func)
    queue.enqueue_many([job])
    assert queues.enqueued(queue) == [job]


def test_the_names_of_a_queue_load_from_the_module_that_older_pickles_name():
    stored = b"cminikafka.client.queues.names\nQueueNames\n."
    assert pickle.loads(stored) is type(reports.names)  # noqa: S301


def test_a_queue_keeps_the_hooks_of_an_older_pickle():
    older = Queue("older")
    older.on_dead(print)
    hooks = vars(older)["hooks"] = vars(older).pop("on_dead_hooks")
    loaded = pickle.loads(pickle.dumps(older))  # noqa: S301
    assert loaded.limits_of("any") == older.limits
    assert loaded.on_dead_hooks == hooks


def test_processes_load_from_a_pickle_that_has_only_their_count():
    stored = b"\x80\x02cminikafka.client.work.runners\nProcesses\n)\x81]K\x02ab."
    assert pickle.loads(stored) == Processes(2)  # noqa: S301
    limited = Processes(2, max_jobs_per_process=5)
    assert pickle.loads(pickle.dumps(limited)) == limited  # noqa: S301


def test_tasks_and_their_queues_are_pickled_by_name():
    later = report.using(run_after=timedelta(days=1), metadata={"a": 1})
    *same, make_job = pickle.loads(pickle.dumps([report, reports, later.job]))  # noqa: S301
    assert same == [report, reports]
    job = make_job()
    assert (job.run_after - job.enqueued_at, job.metadata) == (timedelta(days=1), {"a": 1})


def test_a_task_remembers_only_a_bounded_number_of_checked_calls(monkeypatch):
    monkeypatch.setattr(functions, "MAX_SHAPES", 2)
    parameters = functions.Parameters(lambda **fields: None)
    for name in "abc":
        parameters.check("note", [], {name: 1})
    assert len(parameters._checked) == 2


def test_a_name_is_no_function_and_only_a_worker_has_a_current_job():
    with pytest.raises(TypeError):
        Queue("mail").task("welcome", name="welcome")
    with pytest.raises(LookupError):
        current_job()
