"""What can be a task, and which function a job runs."""

import functools
import importlib
import inspect
import pickle
import sys
from datetime import timedelta
from unittest import mock

import pytest

from minikafka.tasks import Job, Queue, QueueWorker, current_job, functions
from minikafka.worker.runners import Processes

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
        Multiplier,
        lambda factor: functools.update_wrapper(functools.partial(double, factor), double),
        lambda factor: functools.cache(lambda number: factor * number),
    ],
    ids=["closure", "default", "method", "object", "partial", "cache"],
)
def test_a_factory_cannot_give_one_name_to_two_functions(queue, factory):
    first = queue.task(name="times")(factory(2))
    with pytest.raises(ValueError, match=r"another name.*create the Queue inside"):
        queue.task(name="times")(factory(3))
    assert queue.tasks == {"times": first}


def test_equal_defaults_may_be_the_state_of_two_tenants(queue):
    first, second = (lambda number, *, ledger=ledger: ledger.append(number) for ledger in ([], []))
    queue.task(name="book")(first)
    with pytest.raises(ValueError, match="another name"):
        queue.task(name="book")(second)


def test_a_factory_cannot_replace_a_hook(queue):
    first, second = (lambda job, error, tenant=tenant: tenant for tenant in "ab")
    queue.on_dead(first), queue.on_dead(first)
    with pytest.raises(ValueError, match="already has the hook"):
        queue.on_dead(second)


def test_one_function_may_be_registered_again(queue):
    queue.task(double)
    assert result_of(queue.task(double), 7) == 14
    for _ in range(2):
        assert result_of(queue.task(name="constant")(lambda: 7)) == 7


def test_a_job_with_a_numbered_name_runs_in_a_task_of_that_name(queue):
    queue.task(name="double#1")(double)
    assert queue.call(Job.create("double#1", [7])) == 14


DEFINITIONS = """
@queue.task
def answer(): return {0}
@answer.on_dead
def failed(job, error): return {0}
answer.schedule(cron="{0} * * * *")
"""


def test_a_module_that_is_edited_and_reloaded_replaces_its_definitions(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    start = "from minikafka.tasks import Queue\nqueue = globals().get('queue') or Queue('q')\n"
    (tmp_path / "edited.py").write_text(start + DEFINITIONS.format(1))
    with mock.patch.dict(sys.modules):
        module = importlib.import_module("edited")
        earlier = module.answer
        (tmp_path / "edited.py").write_text(start + "\n" + DEFINITIONS.format(22))
        importlib.reload(module)
        assert (list(module.queue.tasks), result_of(earlier)) == (["answer"], 22)
        assert "22" in str(module.queue._schedules["answer"].timing)
        (tmp_path / "edited.py").write_text(start + 2 * DEFINITIONS.format(3))
        with pytest.raises(ValueError, match="another name"):
            importlib.reload(module)


def test_a_cell_may_run_again_but_not_call_a_factory_for_another_tenant(queue):
    names = {"queue": queue, "__name__": "__main__"}

    def run(cell):
        exec(compile(cell, f"<cell {hash(cell)}>", "exec"), names)  # noqa: S102

    for number in 1, 1, 22:
        run(DEFINITIONS.format(number))
        assert result_of(names["answer"]) == names["failed"](None, "") == number
    run("def make(tenant): return queue.task(name='erase')(lambda: tenant)")
    run("acme = make('acme')"), run("acme = make('acme')")
    with pytest.raises(ValueError, match="another name"):
        run("zenith = make('zenith')")
    assert result_of(names["acme"]) == "acme"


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


def test_processes_keep_their_limit_in_a_pickle():
    limited = Processes(2, max_jobs_per_process=5)
    assert pickle.loads(pickle.dumps(limited)) == limited  # noqa: S301


def test_tasks_and_their_queues_are_pickled_by_name():
    later = report.using(run_after=timedelta(days=1), metadata={"a": 1})
    *same, make_job = pickle.loads(pickle.dumps([report, reports, later.job]))  # noqa: S301
    assert same == [report, reports]
    job = make_job()
    assert (job.run_after - job.enqueued_at, job.metadata) == (timedelta(days=1), {"a": 1})


class Mailer:
    def send[Result](self, users: Undefined, result: Result) -> Result:  # noqa: F821
        return result


def test_a_method_with_type_parameters_and_an_undefined_annotation_can_be_pickled(queue):
    task = pickle.loads(pickle.dumps(queue.task(Mailer().send)))  # noqa: S301
    assert result_of(task, ["alice"], 7) == 7
    with pytest.raises(TypeError, match="users"):
        task.job()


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


def test_each_duration_may_be_a_timedelta():
    minute, names = timedelta(minutes=1), ("retry_backoff_s", "retry_backoff_max_s", "timeout_s")
    queue = Queue("q", share=False, enqueue_timeout_s=minute, **dict.fromkeys(names, minute))
    task = queue.task(**dict.fromkeys(names, 2 * minute))(double)
    assert (queue.limits[1:], task.limits[1:], queue._enqueue_timeout_s) == (
        (60,) * 3,
        (120,) * 3,
        60,
    )
    names = "stop_timeout_s", "session_timeout_s", "commit_interval_ms"
    settings = QueueWorker(queue, **dict.fromkeys(names, minute))._work_settings
    assert (settings.stop_timeout_s, settings.commit_interval_s) == (60, 60)
    with pytest.raises(ValueError, match="timeout_s"):
        Queue("q", timeout_s=-minute)
