"""Arguments for another version of a task use no attempt, and a TypeError within a task does."""

import functools
import inspect
import pickle

import pytest

from minikafka.hosting.failure_report import describe
from minikafka.tasks import Job, Queue, UnknownTask, current_attempt


def plain(number):
    return number + 1


async def awaiting(number):
    return number + 1


def with_session(session, number):
    return number + 1


async def awaiting_with_session(session, number):
    return number + 1


class Callable:
    def __call__(self, number):
        return number + 1


def decorated(function, *added):
    async def later(*args, **kwargs):
        return await function(*added, *args, **kwargs)

    def now(*args, **kwargs):
        return function(*added, *args, **kwargs)

    return functools.wraps(function)(later if inspect.iscoroutinefunction(function) else now)


FUNCTIONS = {
    "plain": plain,
    "async": awaiting,
    "object": Callable(),
    "method": Callable().__call__,
    "cached": functools.cache(plain),
    "partial": functools.partial(decorated(with_session), None),
    "decorated": decorated(plain),
    "async decorated": decorated(awaiting),
    "decorator adds": decorated(with_session, None),
    "async decorator adds": decorated(awaiting_with_session, None),
}


@pytest.mark.parametrize("kind", FUNCTIONS)
async def test_only_arguments_that_the_function_refuses_make_a_job_unknown(kind):
    queue = Queue("mail")
    queue.task(FUNCTIONS[kind], name="add")

    async def run(*args, **kwargs):
        result = queue.call(Job.create("add", args, kwargs))
        return await result if inspect.isawaitable(result) else result

    assert await run(1) == await run(number=1) == 2
    for args, kwargs in ([1], {"language": "ko"}), ([1, 2], {}), ([], {}):
        with pytest.raises(UnknownTask) as refused:
            await run(*args, **kwargs)
        assert isinstance(pickle.loads(pickle.dumps(refused.value)), TypeError)  # noqa: S301
        assert describe(refused.value).startswith("UnknownTask:")  # Dead letters store this.
    with pytest.raises(TypeError) as failed:
        await run("one")
    assert not isinstance(failed.value, UnknownTask)


def test_a_missing_task_is_not_a_type_error():
    with pytest.raises(UnknownTask) as missing:
        Queue("mail").call(Job.create("add"))
    assert not isinstance(missing.value, TypeError)


def test_the_type_errors_of_a_decorator_and_of_a_recursive_call_are_failures():
    queue = Queue("mail")
    queue.task(functools.wraps(with_session)(lambda *args: len(with_session(None, *args))))

    @queue.task
    def recurse(number):
        recurse.func(number, number)

    for task in queue.tasks:
        with pytest.raises(TypeError) as failed:
            queue.call(Job.create(task, [1]))
        assert not isinstance(failed.value, UnknownTask)


def test_a_job_with_a_new_argument_waits_for_a_new_worker(name, queues, shared_broker):
    old, new = (Queue(name, partitions=1, max_attempts=1) for _ in range(2))
    calls = []
    old.task(lambda: calls.append("old"), name="send")
    new.task(lambda to="en": calls.append((to, current_attempt())), name="send").enqueue(to="ko")
    for _ in range(2):
        assert queues.run(old) == (0, 1, 0)
        shared_broker.clock.advance(seconds=5)
    assert (queues.run(new).done, calls) == (1, [("ko", 1)])
