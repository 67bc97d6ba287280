"""Each refusal names the `minikafka acl add` that grants what was missing."""

import asyncio
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import timedelta

import pytest
import sqlalchemy as sa

from minikafka import Consumer, KafkaError, ProducerRecord, ShareConsumer, Worker, sync
from minikafka.cli import main
from minikafka.cli.permissions import NEEDS
from minikafka.client.administration.remedy import SEE_LOG, Remedy, add_remedy
from minikafka.client.delay.steps import delay_topic_of
from minikafka.protocol.acl_command import grant
from minikafka.protocol.errors import ErrorCode
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.sending import close_senders
from minikafka.tasks.sqlalchemy import Outbox
from minikafka.testing import Broker, Queues
from minikafka.transport.connector import PLAINTEXT

from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

USER = "it's me"
GROUP = "a $(group)"
MAX_COMMANDS = 6
COMMAND = re.compile(r"minikafka (acl add .*?)(?= && |; to allow it|; caused by|$)", re.MULTILINE)


@pytest.fixture(scope="module")
def secured() -> Iterator[Broker]:
    with Broker("--secure") as broker:
        yield broker


@pytest.fixture
def login(secured: Broker) -> dict:
    """The options of a user without any permission."""
    secured.reset()
    secured.produce("mails", b"first")
    with sync.AdminClient(**secured.client_options) as admin:
        admin.set_user(USER, "secret")
        admin.alter_group_offsets(GROUP, {("mails", 0): 0})
    return secured.client_options | {"sasl_plain_username": USER, "sasl_plain_password": "secret"}


@pytest.fixture
def follow(secured: Broker, login, minikafka) -> Callable:
    """Return a function that runs the commands in each refusal of an attempt, until it succeeds."""
    as_admin = f"--client-config={secured.data_dir / 'security' / 'client.properties'}"

    def run(attempt: Callable[[], object]) -> None:
        tried: set[str] = set()
        while refusal := attempt():
            commands = set(COMMAND.findall(str(refusal)))
            assert commands - tried, refusal
            assert len(tried) < MAX_COMMANDS, refusal
            for each in commands:
                assert minikafka(*shlex.split(each), as_admin).status == 0, each
            tried |= commands
        assert tried

    return run


@pytest.fixture
def as_user(secured: Broker, minikafka, tmp_path, monkeypatch) -> Callable:
    """Return a function that runs a command line as the user, and returns its error, if any."""
    config = secured.client_config | {"sasl.username": USER, "sasl.password": "secret"}
    (tmp_path / "user.properties").write_text("".join(f"{k}={v}\n" for k, v in config.items()))
    (tmp_path / "line").write_text("a long password\n")
    (tmp_path / "schema.avsc").write_text('"int"')
    (tmp_path / "record").write_text("7\n")
    monkeypatch.chdir(tmp_path)

    def run(line: str) -> str:
        outcome = minikafka(*shlex.split(line), "--client-config=user.properties")
        return outcome.err if outcome.status else ""

    return run


def refusal_of(function: Callable[[], object]) -> KafkaError | None:
    try:
        function()
    except KafkaError as error:
        return error
    return None


def long(line: str):
    return pytest.param(line, marks=pytest.mark.long)


@pytest.mark.parametrize(
    "line",
    [
        "produce mails --file line",
        f"consume mails --group {shlex.quote(GROUP)} --exit-at-end",
        f"group reset-offsets {shlex.quote(GROUP)} --topic mails:0 --to end",
        long("topic create new"),
        long("produce mails --file record --value-schema schema.avsc"),
        long("consume mails --exit-at-end"),
        long("topic describe mails"),
        long("topic describe mails --segments"),
        long("topic alter mails --partitions 9 -c retention.ms=100000"),
        long("topic delete mails"),
        "topic delete-records mails --before end",
        "config broker -c log.retention.ms=86400000",
        long("config broker 1"),
        long("topic elect mails"),
        long("topic reassign mails --cancel"),
        long(f"group describe {shlex.quote(GROUP)}"),
        long(f"group config {shlex.quote(GROUP)}"),
        long(f"group config {shlex.quote(GROUP)} -c share.auto.offset.reset=earliest"),
        long(f"group delete {shlex.quote(GROUP)}"),
        long("transaction find-hanging mails"),
        long("cluster-info --quorum"),
        long("events"),
        long("user list"),
        long("user add other --password-file line"),
        long("acl list"),
        long("acl add --user other --producer --topic mails"),
        long("bench produce --records 10"),
        long("bench consume --records 10"),
        long("bench latency --records 10 --topic mails"),
    ],
)
def test_a_command_works_after_its_remedy(follow, as_user, line):
    follow(lambda: as_user(line))


def test_remove_broker_needs_to_see_all_topics(secured, minikafka, follow, as_user):
    def denial() -> str:
        error = as_user("remove-broker 9")
        return "" if "all topics" in error else error

    follow(denial)
    as_admin = f"--client-config={secured.data_dir / 'security' / 'client.properties'}"
    describe = ("acl", "add", "--user", USER, "--operation", "describe", as_admin, "--topic")
    assert minikafka(*describe, "mails").status == 0
    assert "all topics" in as_user("remove-broker 9")
    assert minikafka(*describe, "*").status == 0
    assert "not registered" in as_user("remove-broker 9")


@pytest.mark.usefixtures("login")
@pytest.mark.parametrize("names", ["mails", "allowed mails"])
def test_after_a_refusal_exactly_the_remaining_topics_have_delayed_records(
    secured, minikafka, as_user, names
):
    secured.create_topic("allowed")
    with sync.Producer(**secured.client_options) as producer:
        for topic in "allowed", "mails":
            producer.send_later(topic, b"later", delay_s=3600).result()
    as_admin = f"--client-config={secured.data_dir / 'security' / 'client.properties'}"
    allow = ("acl", "add", "--user", USER, as_admin, "--operation")
    assert minikafka(*allow, "describe", "--topic", "*").status == 0
    for topic in "allowed", delay_topic_of("allowed"), delay_topic_of("mails"):
        assert minikafka(*allow, "delete", "--topic", topic).status == 0
    assert "mails" in as_user(f"topic delete {names}")
    remaining = ["mails"] if "allowed" in names else ["allowed", "mails"]
    listed = minikafka("topic", "list", "--internal", as_admin).out.split()
    found = {each for each in listed if each.endswith(("allowed", "mails"))}
    assert found == {*remaining, *map(delay_topic_of, remaining)}


def test_each_entry_of_the_table_is_a_command_with_these_arguments():
    for path, needs in NEEDS.items():
        command = main.cli
        for name in path.split():
            command = command.get_command(None, name)
        with command.make_context(path, [], resilient_parsing=True) as context:
            arguments = {name: each or () for name, each in context.params.items()}
            assert list(needs(type("Given", (), arguments))), path


@pytest.mark.parametrize(
    "line",
    [
        "queue show mail",
        long("queue jobs mail"),
        long("queue pause mail"),
        long("queue retry mail"),
        long("queue purge mail --dead --yes"),
        long("queue delete mail --yes"),
        long("dead-letters list mail"),
        long("dead-letters resend mail"),
    ],
)
def test_a_command_for_a_queue_works_after_its_remedy(secured, follow, as_user, line):
    mail = Queue("mail", max_attempts=1, partitions=1)
    with Queues(secured) as queues:
        mail.task(lambda: 1 / 0, name="fail").enqueue()
        queues.run(mail)
    follow(lambda: as_user(line))


def run_worker(worker: Worker) -> None:
    async def work() -> None:
        async with asyncio.timeout(DEADLINE_S), worker:
            await worker.run(until=lambda now: now.done + now.failed)

    asyncio.run(work())


@pytest.mark.long
@pytest.mark.parametrize("line", ["list", "resend"])
def test_plain_dead_letters_can_be_used_after_their_remedy(secured, follow, as_user, line):
    options = secured.client_options | {"group_id": GROUP, "enable_auto_commit": False}
    consumer = Consumer("mails", **options)
    run_worker(Worker(consumer, lambda _: 1 / 0, max_attempts=1, dead_letter_topic="mails.dead"))
    follow(lambda: as_user(f"dead-letters {line} mails.dead"))


@pytest.mark.long
def test_a_copy_works_after_its_remedies(secured, follow, minikafka, as_user, broker, tmp_path):
    (tmp_path / "plain.properties").write_text("security.protocol=PLAINTEXT\n")
    broker.produce("orders", b"apples")
    with sync.AdminClient(**broker.client_options) as admin:
        admin.alter_group_offsets("billing", {("orders", 0): 1})

    def copy() -> str:
        source = "-b", broker.bootstrap_servers, "--client-config=plain.properties"
        outcome = minikafka(
            "topic", "copy", "orders", *source, "--to-client-config=user.properties"
        )
        return outcome.err if outcome.status else ""

    follow(copy)
    assert len(secured.records("orders")) == 1


def test_enqueue_and_a_worker_work_after_their_remedies(login, follow, request):
    mail = Queue("mail", partitions=1, **login)
    request.addfinalizer(lambda: close_senders(mail._cluster))
    task = mail.task(lambda: None, name="send")
    follow(lambda: refusal_of(task.enqueue))
    task.using(run_after=timedelta(days=1)).enqueue()
    follow(lambda: refusal_of(lambda: run_worker(QueueWorker(mail))))


@pytest.mark.parametrize("kind", [long("consumer"), long("share"), "exactly once"])
def test_a_worker_for_a_topic_works_after_its_remedies(login, follow, kind):
    def handler(_) -> ProducerRecord | None:
        return ProducerRecord("invoices", b"1") if kind == "exactly once" else None

    def work() -> None:
        if kind == "share":
            return run_worker(Worker(ShareConsumer("mails", group_id="mailer", **login), handler))
        options = {"enable_auto_commit": False, "isolation_level": "read_committed"}
        consumer = Consumer("mails", group_id=GROUP, **login, **options)
        return run_worker(Worker(consumer, handler, exactly_once=kind == "exactly once"))

    follow(lambda: refusal_of(work))


async def test_a_denial_that_stops_a_worker_has_the_remedy_of_the_worker(secured, login):
    def deny(_) -> bool:
        raise KafkaError.of(ErrorCode.GROUP_AUTHORIZATION_FAILED)

    consumer = ShareConsumer("mails", group_id="mailer", **secured.client_options)
    async with Worker(consumer, lambda _: None) as worker:
        with pytest.raises(KafkaError) as caught:
            await worker.run(until=deny)
    [command] = COMMAND.findall(str(caught.value))
    assert "mailer" in command


def test_an_outbox_sends_its_events_after_its_remedies(secured, login, follow, tmp_path, caplog):
    engine = sa.create_engine(f"sqlite:///{tmp_path}/db", poolclass=sa.NullPool)
    outbox = Outbox(engine, sa.MetaData(), **login)
    outbox.table.create(engine)
    with engine.begin() as connection:
        outbox.publish(connection, "orders", b"1")

    def sweep() -> str:
        caplog.clear()
        with closing(outbox._service.new_relay()) as relay:
            relay.sweep()
        return "\n".join(each.message for each in caplog.records if each.levelname == "ERROR")

    follow(sweep)
    assert len(secured.records("orders")) == 1


@pytest.mark.parametrize("name", ["*", "", "a\nb", "a  b"])
def test_a_name_that_a_command_cannot_carry_is_left_out_of_the_remedy(name):
    error = KafkaError.of(ErrorCode.GROUP_AUTHORIZATION_FAILED)
    for _ in range(2):
        add_remedy(error, Remedy(PLAINTEXT, grant(operation="read", group=name)))
    assert str(error).count(SEE_LOG) == 1
