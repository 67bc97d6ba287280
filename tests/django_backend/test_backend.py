"""The backend in this process, with SQLite and PostgreSQL."""

import asyncio
import itertools
import logging
import sys
import threading
import uuid
from contextlib import ExitStack, closing
from datetime import datetime, timedelta
from pathlib import Path
from unittest import mock

import django
import pytest
from asgiref.sync import async_to_sync
from django.core import checks, mail
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.db import connections, transaction
from django.test import TestCase, override_settings, utils
from django.utils import timezone
from django.utils.log import AdminEmailHandler

from minikafka import KafkaTimeout
from minikafka.django_backend import outbox
from minikafka.django_backend.backend import TASK_HOOKS, KafkaBackend
from minikafka.django_backend.framework import base, signals, task_backends
from minikafka.django_backend.hooks import on_dead
from minikafka.django_backend.models import OutboxJob
from minikafka.django_backend.schedules import schedule
from minikafka.django_backend.task_modules import import_tasks
from minikafka.hosting.real_time import monotonic_s
from minikafka.sync import AdminClient
from minikafka.tasks import Job, UnknownTask, blocked_loop, kit_brokers
from minikafka.tasks.outbox.sweeper import keep_sweeping
from minikafka.tasks.sending import Sender, close_senders
from minikafka.tasks.worker import tries
from minikafka.testing import Queues, TestKitWarning
from minikafka.worker.lifespan_state import WATCH, LifespanState

from ..support.postgres import running_postgres
from ..support.waiting import block_until
from . import project
from .project import calls, note
from .settings import BACKEND

WRONG_OPTIONS = [
    f"--queue a -b 127.0.0.1:1 {each}"
    for each in (
        "--threads 0",
        "--stop-timeout nan",
        "--session-timeout 5",
        "--client-config none",
        "--max-jobs-per-process 5",
    )
]

both_databases = pytest.mark.parametrize("database", ["default", "postgres"], indirect=True)


@pytest.fixture(scope="module")
def migrated(tmp_path_factory):
    """Return a function that prepares a database at its first use."""
    ready = set()

    def prepare(alias):
        if alias not in ready:
            if alias == "postgres":
                port = stack.enter_context(running_postgres()).port
                found = {"HOST": "127.0.0.1", "PORT": port, "USER": "postgres"}
            else:
                found = {"NAME": tmp_path_factory.mktemp("django") / "db"}
            connections.settings[alias].update(found)
            call_command("migrate", database=alias, verbosity=0, skip_checks=True)
            ready.add(alias)
        return alias

    with ExitStack() as stack:
        yield prepare
        connections.close_all()


@pytest.fixture
def database(request, migrated):
    calls.clear()
    return migrated(getattr(request, "param", "default"))


@pytest.fixture
def queues(shared_broker):
    with Queues(shared_broker) as redirected:
        yield redirected


@pytest.fixture
def queue(database, queues):
    return task_backends[database].queue(uuid.uuid4().hex)


@pytest.fixture
def here(database, queue):
    """Return a function that moves a task to the database and queue of the test."""
    return lambda task, **more: task.using(backend=database, queue_name=queue.name, **more)


@pytest.fixture
def rows(database, queue):
    return OutboxJob.objects.using(database).filter(queue=queue.name)


def sent(queues, queue):
    """Return the first argument of each record, with repeats."""
    return [Job.parse(each.value).args[0] for each in queues._records(queue.names.topic)]


@mock.patch.dict(TASK_HOOKS)
def test_hooks_can_use_the_database_and_follow_a_task_to_any_queue(queues, queue, here, rows):
    @on_dead(project.hang)
    def of_task(job, error):
        calls.append((job.id, rows.count()))

    @on_dead(queue_name=queue.name)
    async def of_queue(job, error):
        calls.append((job.id, await rows.acount()))

    result = here(project.hang).enqueue()
    assert (queues.run(queue), calls) == ((2, 0, 1), [(result.id, 0)] * 2)
    assert len(task_backends["default"].queue()._on_dead_hooks) == 1
    with pytest.raises(TypeError):
        on_dead(of_task)


@both_databases
def test_only_committed_jobs_are_sent(database, queues, queue, here, rows):
    with transaction.atomic(database):
        here(note).enqueue("rolled back")
        transaction.set_rollback(True, database)
    with transaction.atomic(database):
        here(note).enqueue("committed")
        with transaction.atomic(database):
            here(note).enqueue("savepoint")
            transaction.set_rollback(True, database)
        assert sent(queues, queue) == []
    here(note).enqueue("autocommit")
    assert sent(queues, queue) == ["committed", "autocommit"]
    assert not rows.exists()


@pytest.mark.parametrize("method", ["enqueued", "run"])
def test_the_kit_raises_only_for_jobs_that_the_test_never_commits(queues, queue, here, method):
    def count(queue):
        found = getattr(queues, method)(queue)
        return found.done if method == "run" else len(found)

    with ExitStack() as blocks:
        blocks.callback(TestCase._rollback_atomics, TestCase._enter_atomics())
        here(note).enqueue("from setUpTestData")
        blocks.callback(TestCase._rollback_atomics, TestCase._enter_atomics())
        with TestCase.captureOnCommitCallbacks(execute=True):
            here(note).enqueue("sent")
        with transaction.atomic():
            here(note).enqueue("rolled back")
            transaction.set_rollback(True)
        assert count(queue) == 1
        here(note).enqueue("stuck")
        with pytest.raises(RuntimeError, match="captureOnCommitCallbacks"):
            count(queue)
        assert count(task_backends["default"].queue(uuid.uuid4().hex)) == 0
    with transaction.atomic():
        here(note).enqueue("will commit")
        assert count(queue) == (0 if method == "run" else 1)


@pytest.fixture
def ledger(tmp_path):
    """A second database, without an outbox."""
    settings = connections.settings["default"] | {"NAME": tmp_path / "ledger"}
    with mock.patch.dict(connections.settings, ledger=settings):
        yield "ledger"
        connections["ledger"].close()
        del connections["ledger"]


@pytest.mark.parametrize("kind", ["job", "event"])
def test_nothing_is_stored_during_a_transaction_of_another_database(
    queues, queue, here, ledger, kind
):
    def store():
        return outbox.publish(queue.name, b"") if kind == "event" else here(note).enqueue(1)

    def refuse():
        with pytest.raises(transaction.TransactionManagementError, match="'ledger'"):
            store()

    with transaction.atomic(ledger):
        refuse()
        transaction.on_commit(store, ledger)
    with transaction.atomic(), transaction.atomic(ledger):
        refuse()
    transaction.set_autocommit(False, ledger)
    refuse()
    transaction.set_autocommit(True, ledger)
    with mock.patch.object(TestCase, "databases", {ledger}):
        atomics = TestCase._enter_atomics()
        store()
        with transaction.atomic(ledger):
            refuse()
        TestCase._rollback_atomics(atomics)
    options = {"independent_databases": [ledger]}
    with mock.patch.dict(task_backends["default"].options, options), transaction.atomic(ledger):
        store()
    assert len(queues.published(queue.name) if kind == "event" else queues.enqueued(queue)) == 3


@pytest.mark.parametrize(
    ("options", "ids"),
    [
        ({}, ["minikafka.E003"]),
        ({"independent_databases": ["ledger"]}, []),
        ({"database": "ledger"}, []),
        ({"independent_databases": ["leger"]}, ["minikafka.E002"]),
        ({"independent_databases": "ledger"}, ["minikafka.E002"]),
    ],
)
@pytest.mark.parametrize("names", [[], ["default"]])
def test_the_check_reports_another_database_with_atomic_requests(ledger, names, options, ids):
    connections[ledger].settings_dict["ATOMIC_REQUESTS"] = True
    errors = KafkaBackend("checked", {"QUEUES": names, "OPTIONS": options}).check()
    assert [each.id for each in errors] == ids


def test_a_job_that_django_has_reported_as_failed_does_not_run_again(queues, queue, here):
    statuses = []

    def end_lifespan(task_result, **_):
        statuses.append(task_result.status)
        WATCH.get().update(LifespanState(ended_s=monotonic_s()))

    here(project.hang).enqueue()
    signals.task_finished.connect(end_lifespan)
    try:
        assert (queues.run(queue).failed, statuses) == (1, ["FAILED"])
    finally:
        signals.task_finished.disconnect(end_lifespan)


def in_outage():
    return mock.patch.object(Sender, "_store", side_effect=KafkaTimeout())


def run_and_warnings(queues, queue, recwarn) -> tuple[int, int]:
    """Return the numbers of the jobs that a run has done, and of the kit's warnings."""
    recwarn.clear()
    done = queues.run(queue.name).done
    return done, [each.category for each in recwarn].count(TestKitWarning)


def test_a_run_in_a_test_case_sends_only_what_the_hooks_have_left(queues, queue, here, recwarn):
    atomics = TestCase._enter_atomics()
    try:
        with in_outage(), TestCase.captureOnCommitCallbacks(execute=True):
            here(note).enqueue("left")
        with in_outage():
            assert run_and_warnings(queues, queue, recwarn) == (0, 1)
        here(note).enqueue("never committed")
        with ExitStack() as inner_test:
            inner_test.callback(TestCase._rollback_atomics, TestCase._enter_atomics())
            assert (queues.run(queue).done, calls) == (1, ["left"])
            with utils.CaptureQueriesContext(connections["default"]) as queries:
                queues.run(queue)
        assert len(queries) == 0
    finally:
        TestCase._rollback_atomics(atomics)


def test_a_run_warns_of_jobs_from_before_its_block(database, queues, queue, rows, recwarn):
    envelope = Job.create(note.module_path, [1]).envelope
    rows.create(backend=database, queue=queue.name, envelope=envelope, held_until_us=0)
    assert run_and_warnings(queues, queue, recwarn) == (0, 1)


def test_the_fault_test_of_the_guide_passes(shared_broker, queues, queue, here, rows):
    example = guide_block("def test_a_lost_response").replace("default", queue.name)
    names = {"mail": here(note)}
    exec(example[example.index("def ") :], names)  # noqa: S102
    names["test_a_lost_response_repeats_the_job"](shared_broker, queues)
    assert (calls, rows.count()) == ([7, 7], 0)


def guide_block(text: str) -> str:
    """Return the block of code in docs/django.md that contains a text."""
    blocks = (Path(__file__).parents[2] / "docs/django.md").read_text().split("```")[1::2]
    [found] = [each.removeprefix("py\n") for each in blocks if text in each]
    return found


def test_a_manual_transaction_is_left_to_the_sweep(queues, queue, here):
    transaction.set_autocommit(False)
    try:
        here(note).enqueue(1)
        transaction.commit()
    finally:
        transaction.set_autocommit(True)
    queue._relay.sweep()
    assert sent(queues, queue) == [1]


@both_databases
def test_connections_are_closed_around_each_job(database, queue):
    connection = connections[database]
    connection.ensure_connection()
    before = connection.connection
    queue.call(Job.create(project.query.module_path, [database]))
    assert calls[1] is not before
    assert connection.connection is None
    queue.call(Job.create(project.aquery.module_path, [database]))
    assert calls[2] == calls[0]
    assert connection.connection is None


def test_signals_context_and_limits_follow_each_attempt(shared_broker, queues, queue, here):
    seen = {}

    def receive(sender, task_result, **_):
        assert sender is KafkaBackend
        errors = [each.exception_class for each in task_result.errors]
        seen.setdefault(task_result.id, []).append((task_result.status, *errors))

    for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
        signal.connect(receive)
    good, bad = here(note).enqueue(1), here(project.fail).enqueue("no")
    here(project.hang).enqueue()
    assert queues.run(queue) == (1, 1, 1)
    shared_broker.clock.advance(hours=2)
    assert queues.run(queue) == (0, 0, 1)
    assert seen[good.id] == [("READY",), ("RUNNING",), ("SUCCESSFUL",)]
    assert seen[bad.id] == [("READY",), *[("RUNNING",), ("FAILED", KeyError)] * 2]
    assert [each for each in calls if each != 1] == [(bad.id, 1), (bad.id, 2)]


@pytest.mark.parametrize("has_zones", [True, False])
def test_run_after_reaches_the_job(shared_broker, queues, queue, here, has_zones):
    with override_settings(USE_TZ=has_zones):
        due = timezone.now() + timedelta(days=14)
        with timezone.override("Asia/Seoul"):
            result = here(note, run_after=due).enqueue(1)
        assert timezone.is_aware(result.enqueued_at) == has_zones
        [job] = queues.enqueued(queue)
        assert job.run_after == (due if has_zones else timezone.make_aware(due))


def test_a_task_that_asks_for_a_later_attempt_has_not_failed(queues, queue, here, database):
    results = []

    def receive(task_result, **_):
        results.append(task_result)

    signals.task_finished.connect(receive)
    here(project.wait).enqueue()
    assert queues.run(queue) == (0, 1, 1)
    assert [each.status for each in results] == ["READY", "FAILED"]
    assert {each.task for each in results} == {here(project.wait)}


@pytest.fixture
def django_log(caplog, settings_with_admins):
    """Return the records of Django's logger for tasks that tell the end of an attempt."""
    caplog.set_level(logging.INFO, signals.logger.name)
    return lambda: [each for each in caplog.records if each.funcName == "log_task_finished"]


@pytest.fixture
def settings_with_admins():
    """Mail the errors of tasks to the ADMINS, as the default logging of Django 6 does."""
    mail.outbox, handler = [], AdminEmailHandler()
    handler.setLevel(logging.ERROR)
    signals.logger.addHandler(handler)
    backend = "django.core.mail.backends.locmem.EmailBackend"
    admins = ["admin@example.com" if django.VERSION >= (6,) else ("", "admin@example.com")]
    if django.VERSION >= (6, 1):
        mailing = {"MAILERS": {"default": {"BACKEND": backend}}}
    else:
        mailing = {"EMAIL_BACKEND": backend}
    with override_settings(ADMINS=admins, **mailing):
        yield
    signals.logger.removeHandler(handler)


def test_a_failure_has_one_traceback_and_only_the_last_is_mailed(
    shared_broker, queues, queue, here, caplog, django_log
):
    here(project.fail).enqueue("no")
    assert queues.run(queue) == (0, 1, 0)
    assert (caplog.text.count("raise KeyError"), mail.outbox) == (1, [])
    shared_broker.clock.advance(hours=2)
    assert queues.run(queue) == (0, 0, 1)
    assert caplog.text.count("raise KeyError") == 2
    assert [each.levelname for each in django_log()] == ["INFO", "ERROR"]
    [message] = mail.outbox
    assert "raise KeyError" in message.body


def test_the_level_warning_hides_djangos_line_about_a_retry(queues, queue, here, django_log):
    signals.logger.setLevel(logging.WARNING)  # The fixture restores the level.
    here(project.fail).enqueue("no")
    assert queues.run(queue) == (0, 1, 0)
    assert django_log() == []


def test_a_rejected_job_is_mailed_at_once(queues, queue, here, django_log):
    here(project.reject).enqueue()
    assert queues.run(queue) == (0, 0, 1)
    assert len(mail.outbox) == 1


def test_a_job_with_a_new_argument_fails_for_receivers_but_is_not_mailed(queues, queue, django_log):
    ends = []

    def receive(task_result, **_):
        ends.append((task_result.status, *(each.exception_class for each in task_result.errors)))

    signals.task_finished.connect(receive)
    tasks = project.hang, project.fail  # The first is async, and the second takes a context.
    queue.enqueue_many(Job.create(each.module_path, [], {"added": 1}) for each in tasks)
    assert (queues.run(queue), ends) == ((0, 2, 0), [("FAILED", TypeError)] * 2)
    assert mail.outbox == []


def test_the_last_try_of_a_job_that_never_fits_is_mailed(
    shared_broker, queues, queue, django_log, monkeypatch
):
    monkeypatch.setattr(tries, "UNKNOWN", tries.Limits(3, 3600, 3600))
    queue.enqueue_many([Job.create(project.fail.module_path, [], {"added": 1})])
    ends = []
    for _ in range(3):
        ends.append((queues.run(queue).failed, len(mail.outbox)))
        shared_broker.clock.advance(hours=2)
    assert ends == [(0, 0), (0, 0), (1, 1)]


def configured(**options):
    """Return the settings for a backend with these options."""
    backend = {"BACKEND": BACKEND, "QUEUES": [], "OPTIONS": {"partitions": 1, **options}}
    return override_settings(TASKS={"default": backend})


@pytest.mark.parametrize("is_async", [False, True])
def test_async_tasks_and_the_lifespan_share_a_loop(queues, queue, here, is_async):
    async def arun(queue):
        await queues.arun(queue)
        assert calls[0] is asyncio.get_running_loop()

    with configured(lifespan=f"{project.__name__}.lifespan"):
        here(project.note_loop).enqueue(), here(project.note_loop).enqueue()
        run = async_to_sync(arun) if is_async else queues.run
        run(task_backends["default"].queue(queue.name))
    assert calls == [calls[0]] * 4


@pytest.mark.parametrize(
    ("is_of_kit", "is_asked", "kept"), [(False, False, 1), (False, True, 0), (True, False, 0)]
)
def test_tests_send_nothing_to_a_real_cluster(
    database, shared_broker, monkeypatch, is_of_kit, is_asked, kept
):
    if not is_of_kit:
        monkeypatch.setattr(kit_brokers, "_ports", set)
    with configured(bootstrap_servers=shared_broker.bootstrap_servers, send_in_tests=is_asked):
        queue = task_backends["default"].queue(uuid.uuid4().hex)
        utils.setup_test_environment()
        try:
            result = note.using(queue_name=queue.name).enqueue(1)
            queue._relay.sweep()
            queue.cancel(result.id), async_to_sync(queue.acancel)(result.id)
            with pytest.raises(TypeError):
                queue.cancel(result)
        finally:
            utils.teardown_test_environment()
            close_senders(queue._cluster)
    assert OutboxJob.objects.filter(queue=queue.name).count() == kept
    with AdminClient(**shared_broker.client_options) as admin:
        assert (queue.names.delay_topic in admin.list_topics()) == (not kept)


@pytest.mark.parametrize("is_listed", [False, True])
def test_a_sender_warns_of_a_module_that_workers_may_lack(
    here, tmp_path, monkeypatch, caplog, is_listed
):
    name = f"module_{uuid.uuid4().hex}"
    (tmp_path / f"{name}.py").write_text(
        f"from {base.__name__} import task\n@task\ndef mail(): ..."
    )
    monkeypatch.syspath_prepend(tmp_path)
    with configured(imports=[name] * is_listed):
        import_tasks([name])
        task = here(sys.modules[name].mail)
        task.enqueue(), task.enqueue()
    assert caplog.text.count(name) == (not is_listed)


@pytest.mark.parametrize("database", ["postgres"], indirect=True)
@pytest.mark.parametrize("setting", [{"AUTOCOMMIT": False}, {"OPTIONS": {"pool": {"min_size": 1}}}])
def test_an_idle_sweeper_keeps_no_transaction_or_pooled_connection(database, queue, rows, setting):
    envelope, connection = Job.create("task").envelope, connections[database]
    rows.create(backend=database, queue=queue.name, envelope=envelope, held_until_us=0)
    connection.close()
    stop = threading.Event()
    thread = threading.Thread(target=keep_sweeping, args=[queue._relay, stop])

    def is_empty():
        with closing(connection):
            return not rows.exists()

    with mock.patch.dict(connections.settings[database], setting):
        thread.start()
        try:
            block_until(is_empty)
        finally:
            stop.set()
            thread.join()
            connection.close_pool()


def test_django_runs_the_checks_of_the_backend():
    with configured(queues={"mail": {"max_atempts": 3}}):
        assert "minikafka.E002" in [each.id for each in checks.run_checks(databases=[])]


def test_aenqueue_sends_a_job(queues, queue, here):
    result = async_to_sync(here(note).aenqueue)(value=1)
    assert [(job.id, job.kwargs) for job in queues.enqueued(queue)] == [(result.id, {"value": 1})]


@pytest.mark.parametrize("path", ["this.s", "os.getpid", f"{project.__name__}.plain", "note", "."])
def test_only_declared_tasks_run_and_nothing_is_imported(queue, path):
    with pytest.raises(UnknownTask):
        queue.call(Job.create(path))
    assert not calls
    assert "this" not in sys.modules


def test_a_bad_job_fails_at_enqueue(here, rows):
    with pytest.raises(TypeError, match="value"):
        here(note).enqueue(datetime.now())
    with pytest.raises(TypeError, match="text"):
        here(project.fail).enqueue()
    with pytest.raises(ValueError, match="value"):
        here(note).enqueue("x" * 1_000_000)
    with pytest.raises(ValueError, match="plain"):
        here(base.task(project.plain)).enqueue()
    with pytest.raises(ValueError, match="max_attempts"):
        base.task(max_attempts=0)(project.plain)
    assert not rows.exists()


def test_the_flags_deny_results_and_priorities():
    backend = task_backends["default"]
    assert (backend.supports_defer, backend.supports_async_task) == (True, True)
    assert (backend.supports_get_result, backend.supports_priority) == (False, False)


@pytest.mark.parametrize(
    ("settings", "word"),
    [
        ({"QUEUES": ["a.b"]}, "a.b"),
        ({"OPTIONS": {"database": "other"}}, "other"),
        ({"OPTIONS": {"max_atempts": 3}}, "max_atempts"),
        ({"OPTIONS": {"queues": {"mial": {}}}}, "mial"),
        ({"OPTIONS": {"queues": {"default": {"partitions": 0}}}}, "partitions"),
    ],
)
def test_the_check_names_a_wrong_setting(settings, word):
    [error] = KafkaBackend("checked", settings).check()
    assert error.id == "minikafka.E002"
    assert word in error.msg


@pytest.mark.parametrize(
    "options",
    [[], ["--backend", "other"], ["--queue", "a.b"], *(each.split() for each in WRONG_OPTIONS)],
)
def test_the_command_refuses_wrong_options(options):
    with pytest.raises(CommandError) as raised:
        call_command("minikafka_worker", *options)
    assert raised.value.returncode == 2


def test_an_async_task_that_blocks_the_shared_loop_is_named(database, monkeypatch, caplog, queues):
    monkeypatch.setattr(blocked_loop, "monotonic_s", itertools.count().__next__)
    monkeypatch.setattr(blocked_loop, "_windows", {})
    project.aquery.using(queue_name="blocking").enqueue(database)
    queues.run(task_backends[database].queue("blocking"))
    assert project.aquery.module_path in caplog.text


def test_each_outbox_has_its_own_name_for_the_metrics():
    services = map(task_backends["default"].outbox_service, ["default", "postgres"])
    assert [each.database.name for each in services] == ["default", "default.postgres"]


def test_an_event_for_another_kind_of_backend_is_refused(monkeypatch):
    monkeypatch.setattr(outbox, "task_backends", {"default": object()})
    with pytest.raises(ImproperlyConfigured):
        outbox.publish("orders", b"")


def test_the_migrations_match_the_model(database):
    call_command("makemigrations", "minikafka", check=True, dry_run=True, verbosity=0)


def test_a_schedule_outlasts_a_change_of_the_settings(migrated, shared_broker):
    with pytest.raises(TypeError):
        schedule(note, cron="@daily")
    schedule(note, cron="@daily", args=["tick"])
    changed = {"default": {"BACKEND": BACKEND, "OPTIONS": {"max_attempts": 3}}}
    migrated("default")
    with override_settings(TASKS=changed), Queues(shared_broker) as queues:
        queue = task_backends["default"].queue()
        shared_broker.clock.advance(days=1)
        try:
            assert (queues.run(queue).done, calls[-1]) == (1, "tick")
        finally:
            queue._schedules.clear()


def test_a_task_of_django_ignores_its_annotations(queues, queue, here):
    with mock.patch.dict(
        note.func.__annotations__, dict.fromkeys(note.func.__code__.co_varnames, uuid.UUID)
    ):
        with pytest.raises(TypeError):
            here(note).enqueue(uuid.uuid4())
        here(note).enqueue(text := str(uuid.uuid4()))
        queues.run(queue)
    assert calls == [text]
