"""The roles of `minikafka acl add` are enough for the new kinds of group, on a secured node."""

import asyncio
import json
import re
from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta

import confluent_kafka
import pytest
import sqlalchemy as sa

from minikafka import ConfigResource, Consumer, KafkaError, NewTopic, ShareConsumer, Worker, sync
from minikafka.client.administration.side_topics import KEEP_ALL
from minikafka.client.delay.steps import CHANNEL, delay_topic_of
from minikafka.tasks import Queue, QueueWorker, Reject, current_attempt
from minikafka.tasks.sending import close_senders
from minikafka.tasks.sqlalchemy import Outbox
from minikafka.tasks.worker import hook_sender
from minikafka.testing import Broker

from ...support.commands import Command
from ...support.queue_admin import finish_second_of_three
from ...support.waiting import DEADLINE_MS, DEADLINE_S, block_until

pytestmark = pytest.mark.slow

APP = {"sasl.username": "app", "sasl.password": "secret"}

DENIAL = re.compile(r"to allow it: .* --operation (.*?)(?: \(repeated .*)?$", re.MULTILINE)
"""An operation that a node has refused; an earlier test may have caused the same refusal."""


@pytest.fixture(scope="module")
def secured() -> Iterator[Broker]:
    with Broker("--secure") as broker:
        yield broker


@pytest.fixture
def grant(secured: Broker, minikafka: Command, monkeypatch: pytest.MonkeyPatch):
    """Return a function that gives a role to the user "app", and returns its settings."""
    secured.reset()
    secured.produce("mails", b"bad")
    with sync.AdminClient(**secured.client_options) as admin:
        admin.set_user("app", "secret")
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", secured.bootstrap_servers)
    settings = secured.data_dir / "security" / "client.properties"
    monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", str(settings))

    def run(*role: str) -> dict[str, str]:
        outcome = minikafka("acl", "add", "--user=app", *role, "--topic=mails", "--group=mailer")
        assert outcome.status == 0, outcome.err
        return secured.client_config | APP | {"group.id": "mailer"}

    return run


def test_the_consumer_role_covers_the_consumer_protocol(grant):
    settings = grant("--consumer") | {"group.protocol": "consumer", "auto.offset.reset": "earliest"}
    with sync.Consumer.from_config(settings | {"enable.auto.commit": "false"}) as ours:
        ours.subscribe(["mails"])
        assert ours.getone(DEADLINE_MS).value == b"bad"
    with closing(confluent_kafka.Consumer(settings)) as theirs:
        theirs.subscribe(["^mai.*"])
        assert theirs.poll(DEADLINE_S).value() == b"bad"
        assert [(each.offset, each.error) for each in theirs.commit(asynchronous=False)] == [
            (1, None)
        ]


def test_the_consumer_role_covers_a_share_group(secured, grant):
    with sync.AdminClient(**secured.client_options) as admin:
        earliest = {"share.auto.offset.reset": "earliest"}
        admin.alter_configs({ConfigResource.group("mailer"): earliest})
    with confluent_kafka.ShareConsumer(grant("--consumer")) as consumer:
        consumer.subscribe(["mails"])
        block_until(lambda: [each.value() for each in consumer.poll(0.1)] == [b"bad"])
        assert list(consumer.commit_sync().values()) == [None]


def test_the_consumer_role_sets_up_a_new_share_group_only_with_share(secured, grant):
    with pytest.raises(KafkaError, match="--consumer --share --topic mails --group mailer"):
        sync.ShareConsumer.from_config(grant("--consumer"), "mails").start()
    with sync.ShareConsumer.from_config(grant("--consumer", "--share"), "mails") as consumer:
        consumer.acknowledge(consumer.getone(DEADLINE_MS), "reject")
    block_until(lambda: [each.value for each in secured.records("dlq.mailer")] == [b"bad"])


def test_consume_takes_a_share_group_as_an_operator_has_configured_it(secured, grant, as_app):
    with sync.AdminClient(**secured.client_options) as admin:
        earliest = {"share.auto.offset.reset": "earliest"}
        admin.alter_configs({ConfigResource.group("mailer"): earliest})
    grant("--consumer")
    read = ("consume", "mails", "--group=mailer", "--share", "--max=1")
    with pytest.raises(AssertionError, match="--no-configure-group"):
        as_app(*read)
    assert [each["value"] for each in as_app(*read, "--no-configure-group")] == ["bad"]


def test_the_worker_role_lets_a_share_worker_set_up_its_group_and_dead_letters(secured, grant):
    def fail(record) -> None:
        raise ValueError(record.value)

    async def work(settings: dict[str, str]) -> None:
        consumer = ShareConsumer.from_config(settings)
        consumer.subscribe(["mails"])
        async with asyncio.timeout(DEADLINE_S), Worker(consumer, fail, max_attempts=1) as worker:
            await worker.run(until=lambda now: now.failed)

    log_before = secured.log
    asyncio.run(work(grant("--worker", "--share")))
    assert [each.value for each in secured.records("dlq.mailer")] == [b"bad"]
    with sync.AdminClient(**secured.client_options) as admin:
        group = ConfigResource.group("mailer")
        configs = admin.describe_configs([group])[group]
    assert configs["errors.deadletterqueue.topic.name"].value == "dlq.mailer"
    denials = DENIAL.findall(secured.log.removeprefix(log_before))
    assert set(denials) <= {"describe-configs --cluster"}  # for a prefix other than "dlq."


@pytest.fixture
def as_app(secured: Broker, grant, minikafka: Command, tmp_path) -> Command:
    """Return a function that runs a command as the user "app", which must succeed."""
    path = tmp_path / "app.properties"
    path.write_text("".join(f"{k}={v}\n" for k, v in (secured.client_config | APP).items()))

    def run(*arguments: str) -> list[dict]:
        outcome = minikafka(*arguments, "--client-config", str(path), "-o", "json")
        assert outcome.status == 0, outcome.err
        return [json.loads(line) for line in outcome.out.splitlines()]

    return run


@pytest.mark.long_except("True")
@pytest.mark.parametrize("queue", [False, True])
def test_an_operator_shows_resends_and_purges(secured, grant, as_app, minikafka, queue):
    topic, name = ("minikafka-queue.mail", "mail") if queue else ("mails", "mailer")
    group, dead = (topic, f"dlq.{topic}") if queue else (name, "mails.dead")
    if queue:
        assert minikafka("acl", "add", "--user=app", "--operator", "--queue=mail").status == 0
        secured.produce(topic, b"bad")
    else:
        grant("--operator", f"--dead-letter-topic={dead}")
    secured.produce("secret", b"of another team")
    with sync.AdminClient(**secured.client_options) as admin:
        admin.alter_group_offsets("audit", {(topic, 0): 0})
        admin.alter_group_offsets("others", {("secret", 0): 0})
    with sync.Producer(**secured.client_options) as producer:
        producer.send_later(topic, b"reminder", delay_s=3600)

    async def fail_once() -> None:
        options = {"group_id": group, "auto_offset_reset": "earliest", "enable_auto_commit": False}
        consumer = Consumer(topic, **secured.client_options, **options)
        worker = Worker(consumer, lambda _: 1 / 0, max_attempts=1, dead_letter_topic=dead)
        async with asyncio.timeout(DEADLINE_S), worker:
            await worker.run(until=lambda now: now.failed)

    def counts() -> list[int]:
        [state] = as_app("queue", "show", name)
        return [state[each] for each in ("waiting", "delayed", "dead", "workers")]

    asyncio.run(fail_once())
    log_before = secured.log
    assert {each["name"] for each in as_app("queue", "list")} == {name, "audit"}
    assert counts() == [0, 1, 1, 0]
    assert len(as_app("dead-letters", "resend", dead)) == 1
    assert counts() == [1, 1, 0, 0]
    [result] = as_app("queue", "purge", name, "--waiting", "--delayed", "--yes")
    assert (result["other_groups"], counts()) == (["audit"], [0, 0, 0, 0])
    assert "to allow it" not in secured.log.removeprefix(log_before)


def test_a_purge_that_lacks_one_permission_deletes_nothing(secured, grant, minikafka, as_app):
    grant("--worker")  # It may delete from the delay topic only.
    with sync.AdminClient(**secured.client_options) as admin:
        admin.alter_group_offsets("mailer", {("mails", 0): 0})
    with sync.Producer(**secured.client_options) as producer:
        producer.send_later("mails", b"reminder", delay_s=3600)
    with pytest.raises(AssertionError, match="mails"):
        as_app("queue", "purge", "mailer", "--waiting", "--delayed", "--yes")
    assert [(each["waiting"], each["delayed"]) for each in as_app("queue", "list")] == [(1, 1)]


@pytest.mark.parametrize(
    "options",
    [
        "--queue=mail --operation=read",
        "--queue=mail --consumer",
        "--queue=a.b --worker",
        "--queue=mail --worker --topic=mails",
        "--operator --topic=mails",
    ],
)
def test_options_that_make_no_role_are_wrong_usage(minikafka, options):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("minikafka.cli.command.ask", lambda *_: pytest.fail("it sent a request"))
        assert minikafka("acl", "add", "--user=app", *options.split()).status == 2


@pytest.mark.parametrize("share", [True, pytest.param(False, marks=pytest.mark.long)])
def test_the_roles_of_a_task_queue_cover_enqueueing_retries_and_dead_letters(
    secured, grant, as_app, minikafka, share, request
):
    def with_role(role: str) -> Queue:
        assert minikafka("acl", "add", "--user=app", role, "--queue=mail").status == 0
        login = {"sasl_plain_username": "app", "sasl_plain_password": "secret"}
        queue = Queue("mail", share=share, retry_backoff_s=0.1, **secured.client_options | login)
        request.addfinalizer(lambda: close_senders(queue._cluster))
        return queue

    def flaky() -> None:
        raise OSError if current_attempt() == 1 else Reject

    task = with_role("--producer").task(flaky)
    task.enqueue()
    task.using(run_after=timedelta(days=1)).enqueue()
    mail = with_role("--worker")
    mail.task(flaky)

    async def work() -> None:
        async with asyncio.timeout(DEADLINE_S), QueueWorker(mail) as worker:
            await worker.run(until=lambda now: now.failed)

    log_before = secured.log
    asyncio.run(work())
    denials = DENIAL.findall(secured.log.removeprefix(log_before))
    assert set(denials) <= {"describe-configs --cluster"}
    assert minikafka("acl", "delete", "--user=app", "--all").status == 0
    with_role("--operator")
    [state] = as_app("queue", "show", "mail")
    assert (state["waiting"], state["delayed"], state["dead"]) == (0, 1, 1)
    assert state["delayed_jobs"][0]["task"].endswith("flaky")
    assert len(as_app("dead-letters", "resend", *state["dead_letter_topics"])) == 1
    assert as_app("queue", "purge", "mail", "--yes")[0]["waiting"] == 1


def test_an_operator_is_told_that_a_job_may_be_finished(secured, grant, as_app, minikafka):
    ids = finish_second_of_three(Queue("slow"), secured.client_options)
    assert minikafka("acl", "add", "--user=app", "--operator", "--queue=slow").status == 0
    assert ids[1] not in minikafka("queue", "jobs", "slow").out
    jobs = as_app("queue", "jobs", "slow", "--state", "waiting")
    assert [each["state"] for each in jobs] == ["waiting or finished"] * 3
    [state] = as_app("queue", "show", "slow")
    assert (state["waiting"], state["upper_bounds"]) == (2, [])
    assert as_app("queue", "cancel", "slow", ids[1])[0]["was"] == "waiting or finished"
    [state] = as_app("queue", "show", "slow")
    assert (state["waiting"], state["upper_bounds"]) == (2, ["waiting"])


def test_what_a_user_may_not_see_makes_no_figure_wrong(secured, grant, as_app, minikafka):
    def allow(topic: str, group: str) -> dict:
        role = "--consumer", f"--topic={topic}", f"--group={group}"
        assert minikafka("acl", "add", "--user=app", *role).status == 0
        return as_app("queue", "show", "partly")[0]

    names = (queue := Queue("partly")).names
    ids = finish_second_of_three(queue, secured.client_options)
    assert minikafka("queue", "cancel", "partly", ids[0]).status == 0
    assert allow(names.topic, "other")["waiting"] is None
    assert {each["state"] for each in as_app("queue", "jobs", "partly")} == {"waiting or finished"}
    without_cancellations = allow(names.topic, names.group)
    assert without_cancellations["waiting"] == 2
    assert without_cancellations["upper_bounds"] == ["waiting"]
    assert allow(names.delay_topic, "other")["delayed"] is None
    assert allow(names.delay_topic, names.delay_topic)["delayed"] == 0


def test_the_roles_of_a_task_queue_cover_schedules_and_early_retries(
    secured, grant, as_app, minikafka
):
    assert minikafka("acl", "add", "--user=app", "--worker", "--queue=chores").status == 0
    login = {"sasl_plain_username": "app", "sasl_plain_password": "secret"}
    chores = Queue("chores", retry_backoff_s=3600, **secured.client_options | login)
    chores.task(lambda: 1 / 0, name="tidy").schedule(every=timedelta(seconds=1))

    async def work() -> None:
        async with asyncio.timeout(DEADLINE_S), QueueWorker(chores) as worker:
            await worker.run(until=lambda now: now.retried)

    asyncio.run(work())
    assert minikafka("acl", "delete", "--user=app", "--all").status == 0
    assert minikafka("acl", "add", "--user=app", "--operator", "--queue=chores").status == 0
    [schedule] = as_app("queue", "show", "chores")[0]["schedules"]
    assert schedule["next_tick_ms"] == schedule["last_tick_ms"] + 1000
    retries = as_app("queue", "jobs", "chores", "--search", "ZeroDivisionError")
    assert as_app("queue", "retry", "chores")[0]["retries"] == len(retries) > 0


@pytest.mark.parametrize("has_role", [True, pytest.param(False, marks=pytest.mark.long)])
def test_the_roles_cover_hooks_and_receipts_and_jobs_run_without_these_rights(
    secured, grant, as_app, minikafka, monkeypatch, has_role
):
    monkeypatch.setattr(hook_sender, "LOOK_EVERY_S", 0.1)
    monkeypatch.setattr(hook_sender, "MARK_WITHIN_S", 0)
    assert minikafka("acl", "add", "--user=app", "--worker", "--queue=sums").status == 0
    login = secured.client_options | {"sasl_plain_username": "app", "sasl_plain_password": "secret"}
    sums = Queue("sums", max_attempts=1, keep_done=timedelta(days=1), **login)
    for topic in () if has_role else (sums.names.hook_topic, sums.names.receipt_topic):
        assert minikafka("acl", "delete", "--all", f"--topic={topic}").status == 0
    divide = sums.task(lambda number: 1 / number, name="divide")
    divide.on_dead(lambda job, error: None)
    sums.enqueue_many(map(divide.job, range(2)))
    close_senders(sums._cluster)

    def has_caught_up() -> bool:
        return [each.key for each in secured.records(sums.names.hook_topic)].count(
            b"checkpoint"
        ) > 1

    async def work() -> int:
        async with asyncio.timeout(DEADLINE_S), QueueWorker(sums) as worker:
            await worker.run(until=lambda now: now.done >= 2)
            await asyncio.to_thread(block_until, lambda: not has_role or has_caught_up())
        return worker.statistics.side_failures

    assert (asyncio.run(work()) == 0) == has_role
    assert minikafka("acl", "delete", "--user=app", "--all").status == 0
    assert minikafka("acl", "add", "--user=app", "--operator", "--queue=sums").status == 0
    found = as_app("queue", "jobs", "sums", "--task=divide")
    assert [each["state"] for each in found] == ["dead", "done"][: 1 + has_role]


def test_one_role_covers_the_events_of_its_topics(secured, grant, minikafka, tmp_path, caplog):
    engine = sa.create_engine(f"sqlite:///{tmp_path}/db", poolclass=sa.NullPool)
    login = {"sasl_plain_username": "app", "sasl_plain_password": "secret"}
    outbox = Outbox(engine, sa.MetaData(), **secured.client_options | login)
    outbox.table.create(engine)
    with engine.begin() as connection:
        ids = [outbox.publish(connection, each, b"1") for each in ("hidden", "mails", "orders")]
    with closing(outbox._service.new_relay()) as relay:
        assert (relay.sweep(), "acl add" in caplog.text) == (False, True)
        grant("--consumer")
        roles = "--worker", "--queue=mail", "--outbox", "--topic=orders"
        assert minikafka("acl", "add", "--user=app", *roles).status == 0
        block_until(lambda: not relay.sweep())
    assert [each in caplog.text for each in ids] == [True, True, False]
    assert {each.headers[0][1].decode() for each in secured.records("orders")} == {ids[2]}
    assert len(secured.records("mails")) == 1


def test_the_roles_cover_pauses_and_cancellations_also_for_a_worker_without_alter(
    secured, grant, as_app, minikafka, request
):
    def only(role: str) -> None:
        minikafka("acl", "delete", "--user=app", "--all")
        assert minikafka("acl", "add", "--user=app", role, "--queue=mail").status == 0

    async def work() -> None:
        async with asyncio.timeout(DEADLINE_S), QueueWorker(mail) as worker:
            await worker.run(until=lambda now: now.done + now.cancelled == 3)

    login, sent = {"sasl_plain_username": "app", "sasl_plain_password": "secret"}, []
    mail = Queue("mail", **secured.client_options | login)
    request.addfinalizer(lambda: close_senders(mail._cluster))
    task = mail.task(name="send")(lambda number: sent.append(number))
    with sync.AdminClient(**secured.client_options) as admin:  # as version 0.5.0 has made it
        admin.create_topics([NewTopic(mail.names.delay_topic, CHANNEL, 1, KEEP_ALL)])
    only("--producer")
    first, second, _ = map(task.enqueue, range(3))
    assert minikafka("acl", "delete", "--user=app", "--operation=alter", "--all").status == 0
    with pytest.raises(KafkaError, match=mail.names.delay_topic):
        mail.cancel(first.id)
    only("--producer")
    mail.cancel(second.id)  # The same sender adds the channel, without any worker.
    only("--operator")
    for arguments in ("pause", "mail"), ("cancel", "mail", first.id), ("resume", "mail"):
        as_app("queue", *arguments)
    only("--worker")
    assert minikafka("acl", "delete", "--user=app", "--operation=alter", "--all").status == 0
    asyncio.run(work())
    assert sent == [2]
    deny = "--deny", "--operation=read", f"--topic={mail.names.delay_topic}"
    assert minikafka("acl", "add", "--user=app", *deny).status == 0
    mail.enqueue_many(map(task.job, range(3)))
    asyncio.run(work())  # A worker that may not read the channel still works.


def test_a_copy_into_a_queue_needs_two_roles_and_an_operator_deletes_it(
    secured, grant, as_app, minikafka, broker, tmp_path
):
    def allow(*options: str) -> None:
        assert minikafka("acl", "add", "--user=app", *options).status == 0

    def topics() -> list[str]:
        with sync.AdminClient(**secured.client_options) as admin:
            return admin.list_topics()

    (plain := tmp_path / "plain.properties").write_text("security.protocol=PLAINTEXT\n")
    broker.produce(topic := "minikafka-queue.mail", b"job")
    copy = "topic", "copy", topic, "-b", broker.bootstrap_servers, f"--client-config={plain}"
    copy += "--to", secured.bootstrap_servers, f"--to-client-config={tmp_path}/app.properties"
    for role in "--producer", "--worker", "--operator":
        outcome = minikafka(*copy)
        assert (outcome.status, "may not" in outcome.err, topics()) == (1, True, ["mails"])
        allow(role, "--queue=mail")
    assert [minikafka(*copy)[::2] for _ in range(2)] == [(0, "")] * 2
    assert minikafka("acl", "delete", "--user=app", "--all").status == 0
    allow("--operator", "--queue=*")
    assert as_app("queue", "delete", "mail", "--yes")[0]["deleted"]
    assert topics() == ["mails"]


@pytest.mark.parametrize("operation", ["create", "write", "delete"])
def test_a_copy_that_would_lack_a_permission_later_writes_nothing(
    secured, grant, as_app, minikafka, broker, tmp_path, operation
):
    def contents() -> dict[str, list]:
        with sync.AdminClient(**secured.client_options) as admin:
            return {name: secured.records(name) for name in admin.list_topics()}

    (plain := tmp_path / "plain.properties").write_text("security.protocol=PLAINTEXT\n")
    broker.produce(topic := "minikafka-queue.mail", b"job")
    copy = "topic", "copy", topic, "-b", broker.bootstrap_servers, f"--client-config={plain}"
    copy += "--to", secured.bootstrap_servers, f"--to-client-config={tmp_path}/app.properties"
    add_acl = "acl", "add", "--user=app"
    assert minikafka(*add_acl, "--worker", "--operator", "--queue=mail").status == 0
    if operation == "delete":
        assert minikafka(*copy).status == 0
    denied = topic if operation == "delete" else delay_topic_of(topic)
    assert minikafka(*add_acl, "--deny", "--operation", operation, "--topic", denied).status == 0
    before = contents()
    assert minikafka(*copy).status == 1
    assert contents() == before


@pytest.mark.long
def test_an_operator_copies_a_queue_and_needs_cluster_action_only_to_skip_finished_jobs(
    secured, as_app, minikafka, broker, tmp_path
):
    topic = "minikafka-queue.mail"
    (plain := tmp_path / "plain.properties").write_text("security.protocol=PLAINTEXT\n")
    copy = "topic", "copy", topic, f"--client-config={tmp_path}/app.properties"
    copy += "--to", broker.bootstrap_servers, f"--to-client-config={plain}"
    for value in b"waiting", b"finished":
        secured.produce(topic, value, partition=0)
    assert minikafka("acl", "add", "--user=app", "--operator", "--queue=mail").status == 0
    assert minikafka(*copy).status == 0

    with sync.AdminClient(**secured.client_options) as admin:
        admin.alter_share_group_offsets(topic, {(topic, 0): 0})
    options = secured.client_options | {"group_id": topic, "acknowledgement_mode": "explicit"}
    with sync.ShareConsumer(topic, **options) as consumer:
        [records] = consumer.getmany(DEADLINE_MS).values()
        for record, ending in zip(records, ("release", "accept"), strict=True):
            consumer.acknowledge(record, ending)
        consumer.commit()
    outcome = minikafka(*copy)
    assert (outcome.status, "cluster-action" in outcome.err) == (1, True)
    permission = "--cluster", "--operation=cluster-action"
    assert minikafka("acl", "add", "--user=app", *permission).status == 0
    assert minikafka(*copy).status == 0
    assert [each.value for each in broker.records(topic)] == [b"waiting"]
