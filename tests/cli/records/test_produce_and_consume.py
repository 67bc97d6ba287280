"""`minikafka produce` and `minikafka consume` against a real broker."""

import asyncio
import base64
import errno
import json
import os
import re
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from minikafka import Consumer, ConsumerRecord, sync
from minikafka.cli.records.consume import _write
from minikafka.cli.records.produce import _report_failures
from minikafka.client.errors import KafkaTimeout
from minikafka.client.finite_consumer import FiniteConsumer
from minikafka.client.produce.in_flight import InFlight
from minikafka.testing.broker import Broker

from ...support.commands import Command, run_process
from ...support.waiting import DEADLINE_S, block_until

FORMAT = r"%t [%p] %o %k %v %K %S %h\n"


def _file(tmp_path: Path, text: bytes) -> str:
    path = tmp_path / "lines"
    path.write_bytes(text)
    return str(path)


def test_lines_of_stdin_are_consumed_in_order(on_broker: Command) -> None:
    lines = b"".join(b"line %d\n" % number for number in range(20_000))
    produced = run_process("produce", "stdin", stdin=lines)
    assert (produced.status, produced.out) == (0, "")
    assert produced.err == "20000 records acknowledged\n"
    assert on_broker("consume", "stdin", "--exit-at-end").out.encode() == lines


def test_options_set_key_headers_and_partition(on_broker: Command, tmp_path: Path) -> None:
    on_broker("topic", "create", "options", "--partitions", "3")
    file = _file(tmp_path, b"k:v\nno key\n:empty key\n")
    options = ["--key-delimiter", ":", "--header", "a=1", "--partition", "2", "--acks", "1"]
    on_broker("produce", "options", "--file", file, *options, "--compression", "gzip")
    assert on_broker(
        "consume", "options", "--exit-at-end", "--format", FORMAT
    ).out.splitlines() == [
        "options [2] 0 k v 1 1 a=1",
        "options [2] 1  no key -1 6 a=1",
        "options [2] 2  empty key 0 9 a=1",
    ]


def test_the_key_ends_at_the_first_delimiter(on_broker: Command, tmp_path: Path) -> None:
    file = _file(tmp_path, b"k::12::30\n::v::\n")
    on_broker("produce", "first-delimiter", "--file", file, "--key-delimiter", "::")
    read = ("consume", "first-delimiter", "--exit-at-end", "--format", r"%k=%v\n")
    assert on_broker(*read).out == "k=12::30\n=v::\n"


def test_a_tab_separates_key_and_value_and_lines_without_one_are_counted(
    on_broker: Command, tmp_path: Path
) -> None:
    file = _file(tmp_path, b"\xef\xbb\xbfk\tv\r\nno key\r\nl\tw\r\n")
    outcome = on_broker("produce", "tabs", "--file", file, "--key-delimiter", r"\t")
    assert outcome.err == (
        "1 line without the key delimiter: written as records without a key\n"
        "3 records acknowledged\n"
    )
    read = ("consume", "tabs", "--exit-at-end", "--format", r"%k=%v\n")
    assert on_broker(*read).out == "k=v\n=no key\nl=w\n"


@pytest.mark.parametrize(
    "row", [b'"Smith, Jo",2', b'"say ""hi"", Jo",2', b'"Jo\nSmith",2', b'",",2']
)
def test_the_command_stops_at_a_key_that_is_cut_within_its_quotes(
    on_broker: Command, tmp_path: Path, row: bytes
) -> None:
    topic, file = str(uuid.uuid4()), _file(tmp_path, b'"Lee",1\n5" nail,"a, b"\n%b\nKim,3\n' % row)
    produce = "produce", topic, "--file", file, "--key-delimiter", ","
    outcome = on_broker(*produce)
    assert outcome.status == 1
    assert re.search("line 3: .*CSV.*--raw", outcome.err)
    assert on_broker("consume", topic, "--exit-at-end", "--format", "%k|").out == '"Lee"|5" nail|'
    assert on_broker(*produce, "--raw").status == 0


def test_text_that_is_not_utf_8_is_written_unchanged_with_a_warning(
    on_broker: Command, tmp_path: Path
) -> None:
    file = _file(tmp_path, "süß\n".encode("latin1"))
    assert "UTF-8" in on_broker("produce", "l1", "--file", file).err
    assert "UTF-8" not in on_broker("produce", "l1", "--file", file, "--raw").err


def test_a_fixed_key_is_the_key_of_every_record(on_broker: Command, tmp_path: Path) -> None:
    file = _file(tmp_path, b"1\n2\n")
    assert on_broker("produce", "fixed", "--file", file, "-k", "x").status == 0
    out = on_broker("consume", "fixed", "--exit-at-end", "--format", r"%k=%v\n").out
    assert out == "x=1\nx=2\n"
    refused = on_broker("produce", "fixed", "--file", file, "-k", "x", "--key-delimiter", ":")
    assert refused.status == 2


def test_from_and_max_select_records(on_broker: Command, tmp_path: Path) -> None:
    on_broker("produce", "choose", "--file", _file(tmp_path, b"0\n1\n2\n3\n4\n"))

    def values(*options: str) -> list[str]:
        return on_broker("consume", "choose", *options).out.split()

    assert values("--exit-at-end") == ["0", "1", "2", "3", "4"]
    assert values("--exit-at-end", "--from", "3") == ["3", "4"]
    assert values("--exit-at-end", "--from", "-1") == ["4"]
    assert values("--exit-at-end", "--from", "end") == []
    assert values("--exit-at-end", "--from", "@0", "--max", "2") == ["0", "1"]
    assert values("--exit-at-end", "--from", "@4102444800000") == []
    assert values("--max", "0") == []


def test_json_has_one_object_per_record(on_broker: Command, tmp_path: Path) -> None:
    on_broker("produce", "json", "--file", _file(tmp_path, b"\xff\nb\n"))
    out = on_broker("consume", "json", "--exit-at-end", "-o", "json").out
    values = [json.loads(line)["value"] for line in out.splitlines()]
    assert values == [{"base64": "/w=="}, "b"]


def test_several_topics_are_read_at_once(on_broker: Command, tmp_path: Path) -> None:
    for topic in ("first", "second"):
        on_broker("produce", topic, "--file", _file(tmp_path, topic.encode()))
    out = on_broker("consume", "first", "second", "--exit-at-end").out
    assert sorted(out.split()) == ["first", "second"]


def test_a_group_continues_at_its_committed_offsets(on_broker: Command, tmp_path: Path) -> None:
    on_broker("topic", "create", "shared", "--partitions", "3")
    read = ("consume", "shared", "--group", "billing", "--exit-at-end")
    for values in ("0\n1\n2\n", "3\n4\n"):
        on_broker("produce", "shared", "--file", _file(tmp_path, values.encode()))
        assert "".join(sorted(on_broker(*read).out.splitlines(True))) == values
    assert on_broker(*read).out == ""
    assert len(on_broker("consume", "shared", "--exit-at-end").out.splitlines()) == 5


def test_the_consumer_protocol_exits_only_when_it_has_read_its_partitions(
    on_broker: Command, shared_broker: Broker, tmp_path: Path
) -> None:
    on_broker("topic", "create", "gradual", "--partitions", "2")
    config = _file(tmp_path, b"group.protocol=CONSUMER")
    options = {"bootstrap_servers": shared_broker.bootstrap_servers, "group_id": "gradual"}
    with sync.Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for partition in range(2):
            producer.send("gradual", b"v", partition=partition)
    read = ("consume", "gradual", "--group", "gradual", "--exit-at-end")
    with sync.Consumer(
        "gradual", **options, group_protocol="consumer", enable_auto_commit=False
    ) as other:
        block_until(lambda: not other.getmany(10) and len(other.assignment()) == 2)
        with ThreadPoolExecutor() as threads:
            polling = threads.submit(
                block_until, lambda: not other.getmany(10) and len(other.assignment()) == 1
            )
            assert on_broker(*read, "--client-config", config).out == "v\n"
            polling.result()
    assert on_broker(*read, "--group-protocol", "consumer").out == "v\n"
    assert on_broker("consume", "gradual", "--group-protocol", "consumer").status == 2
    assert on_broker(*read, "--client-config", _file(tmp_path, b"group.protocol=new")).status == 2


def test_max_commits_only_the_records_written_to_stdout(on_broker: Command, tmp_path: Path) -> None:
    on_broker("produce", "counted", "--file", _file(tmp_path, b"0\n1\n2\n3\n"))
    read = ("consume", "counted", "--group", "counting", "--max", "2")
    assert on_broker(*read).out == "0\n1\n"
    assert on_broker(*read).out == "2\n3\n"


def test_a_share_group_accepts_the_records_written_to_stdout(
    on_broker: Command, shared_broker: Broker
) -> None:
    for value in (b"0", b"1", b"2"):
        shared_broker.produce("parcels", value)
    read = ("consume", "parcels", "--group", "packing", "--share")
    assert on_broker(*read, "--max", "2").out == "0\n1\n"
    assert on_broker(*read, "--max", "1").out == "2\n"
    assert on_broker(*read, "--exit-at-end").status == 2
    assert on_broker("consume", "parcels", "--share").status == 2


def test_a_group_with_commits_refuses_from_beginning_and_says_how_to_replay(
    on_broker, minikafka, shared_broker
) -> None:
    shared_broker.produce("replayed", b"pears")
    read = ("consume", "replayed", "--group", "replayers", "--exit-at-end")
    first, second = (on_broker(*read, "--from", "beginning") for _ in range(2))
    assert (first.out, first.err, second.out, second.status) == ("pears\n", "", "", 1)
    assert on_broker(*read).err == ""
    _, *reset = second.err.split("`")[1].split()
    assert reset[-2:] == ["-b", shared_broker.bootstrap_servers]
    assert minikafka(*reset).status == 0
    third = on_broker(*read, "--from", "beginning")
    assert (third.out, third.err) == ("pears\n", "")


def test_a_group_rejects_a_start_position(on_broker: Command) -> None:
    refused = on_broker("consume", "shared", "--group", "billing", "--from", "7")
    assert refused.status == 2
    assert "minikafka group reset-offsets" in refused.err
    refused = on_broker("consume", "shared", "--from", "stored")
    assert refused.status == 2
    assert "needs --group" in refused.err


def test_a_record_above_the_limit_fails_and_the_others_are_written(
    on_broker: Command, tmp_path: Path
) -> None:
    file = _file(tmp_path, b"before\n" + b"x" * 2_000_000 + b"\nafter\n")
    outcome = on_broker("produce", "large", "--file", file)
    assert outcome.status == 1
    assert "2 records acknowledged\n" in outcome.err
    assert "2000000 bytes" in outcome.err
    assert on_broker("consume", "large", "--exit-at-end").out == "before\nafter\n"


def test_a_larger_record_is_written_where_the_topic_and_the_command_allow_it(
    on_broker: Command, tmp_path: Path
) -> None:
    on_broker("topic", "create", "roomy", "-c", "max.message.bytes=3000000")
    file = _file(tmp_path, b"x" * 2_000_000 + b"\n")
    assert "see --max-request-bytes" in on_broker("produce", "roomy", "--file", file).err
    produce = ("produce", "roomy", "--file", file, "--max-request-bytes", "3000000")
    assert on_broker(*produce).err == "1 record acknowledged\n"


def test_without_acknowledgements_records_are_only_sent(on_broker: Command, tmp_path: Path) -> None:
    outcome = on_broker("produce", "unchecked", "--acks", "0", "--file", _file(tmp_path, b"a\n"))
    assert outcome.err == "1 record sent\n"


@pytest.mark.long
def test_an_unknown_partition_fails(on_broker: Command, tmp_path: Path) -> None:
    file = _file(tmp_path, b"a\n")
    outcome = on_broker("produce", "narrow", "--file", file, "--partition", "9")
    assert outcome.status == 1
    assert "partition 9" in outcome.err


def test_exit_at_end_reports_a_missing_topic_without_retries(on_broker: Command) -> None:
    missing = on_broker("consume", "mistyped", "--exit-at-end")
    assert missing.status == 1
    assert missing.err == (
        "minikafka: topic 'mistyped' does not exist; create it with "
        "`minikafka topic create mistyped`\n"
    )
    assert "mistyped" not in on_broker("topic", "list").out


@pytest.mark.parametrize(
    "options",
    ["", "--from end", "--group {} --from end", "present --from end", "present --group {}"],
)
def test_consume_waits_for_a_missing_topic_and_creates_nothing(
    on_broker: Command, shared_broker: Broker, options: str
) -> None:
    topic = uuid.uuid4().hex
    on_broker("topic", "create", "present")
    with _started("consume", topic, "--max", "1", *options.format(topic).split()) as consume:
        assert f"topic {topic!r} does not exist" in consume.stderr.readline().decode()
        assert on_broker("topic", "create", topic).status == 0
        shared_broker.produce(topic, b"first")
        assert consume.communicate(timeout=DEADLINE_S) == (b"first\n", b"")


@pytest.mark.parametrize("options", [(), ("--group", "patient", "--share")])
def test_consume_reads_the_other_topics_while_it_waits(on_broker, shared_broker, options) -> None:
    topic = f"spelt-{len(options)}"
    shared_broker.produce(topic, b"first")
    assert on_broker("consume", "misspelt", topic, "--max", "1", *options)[:2] == (0, "first\n")
    assert "misspelt" not in on_broker("topic", "list").out


def test_a_partition_without_a_leader_is_not_a_missing_broker(
    on_broker: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def find_no_leader(_consumer: Consumer) -> None:
        raise KafkaTimeout("no leader of orders-1 answered within 10000 ms")

    monkeypatch.setattr(Consumer, "start", find_no_leader)
    on_broker("topic", "create", "orders")
    outcome = on_broker("consume", "orders")
    assert outcome.status == 1
    assert outcome.err == "minikafka: no leader of orders-1 answered within 10000 ms\n"


def test_an_invalid_topic_name_is_reported(on_broker: Command) -> None:
    for options in ([], ["--exit-at-end"]):
        outcome = on_broker("consume", "my topic", *options)
        assert outcome.status == 1
        assert "'my topic'" in outcome.err


@pytest.mark.usefixtures("on_broker")
@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="only Linux has /dev/full")
def test_a_full_disk_is_reported_in_one_sentence(shared_broker: Broker) -> None:
    shared_broker.produce("full", b"line")
    arguments = [sys.executable, "-m", "minikafka.cli.main", "consume", "full", "--exit-at-end"]
    with open("/dev/full", "wb") as full:
        process = subprocess.run(arguments, stdout=full, stderr=subprocess.PIPE, check=False)
    assert process.returncode == 1
    reason = os.strerror(errno.ENOSPC)
    assert process.stderr.decode() == f"minikafka: cannot write to stdout: {reason}\n"


@pytest.mark.long
@pytest.mark.usefixtures("on_broker")
def test_consume_exits_quietly_when_the_reader_of_the_pipe_exits(shared_broker: Broker) -> None:
    for _ in range(3):
        shared_broker.produce("head", b"line")
    with _started("consume", "head") as consume:
        assert consume.stdout is not None
        assert consume.stdout.readline() == b"line\n"
        consume.stdout.close()
        assert consume.wait(DEADLINE_S) == 0
        assert consume.stderr is not None
        assert consume.stderr.read() == b""


@pytest.mark.long
@pytest.mark.usefixtures("on_broker")
def test_ctrl_c_stops_consume_with_status_130(shared_broker: Broker) -> None:
    shared_broker.produce("ctrl-c", b"line")
    with _started("consume", "ctrl-c") as consume:
        assert consume.stdout is not None
        assert consume.stdout.readline() == b"line\n"
        consume.send_signal(signal.SIGINT)
        out, err = consume.communicate(timeout=DEADLINE_S)
        assert (consume.returncode, out, err) == (130, b"", b"")


@pytest.mark.long_except("2-130", "15--15")
@pytest.mark.usefixtures("sighup")
@pytest.mark.parametrize(
    ("number", "status"),
    [(signal.SIGINT, 130), (signal.SIGTERM, -signal.SIGTERM), (1, -1)],  # 1 is SIGHUP
)
@pytest.mark.posix
def test_a_signal_commits_the_records_written_to_stdout(
    on_broker: Command, shared_broker: Broker, number: int, status: int
) -> None:
    name = signal.Signals(number).name
    shared_broker.produce(name, b"line")
    with _started("consume", name, "--group", name) as consume:
        assert consume.stdout is not None
        assert consume.stdout.readline() == b"line\n"
        consume.send_signal(number)
        assert consume.wait(DEADLINE_S) == status
    described = on_broker("group", "describe", name, "-o", "json")
    assert json.loads(described.out)["lag"] == 0


@pytest.mark.long_except("15")
@pytest.mark.usefixtures("on_broker")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_stops_consume_while_its_pipe_is_not_read(
    shared_broker: Broker, number: signal.Signals
) -> None:
    shared_broker.produce(f"unread-{number.name}", b"x" * 200_000)  # More than a pipe holds
    program = (
        "from minikafka.cli import main; from minikafka.cli.records import consume; "
        "consume.LAST_WRITE_S = 0; main.main()"
    )
    arguments = [sys.executable, "-c", program, "consume", f"unread-{number.name}"]
    with subprocess.Popen(arguments, stdout=subprocess.PIPE) as consume:
        try:
            assert consume.stdout is not None
            assert consume.stdout.read(1) == b"x"
            consume.send_signal(number)
            assert consume.wait(DEADLINE_S) == 130
        finally:
            consume.kill()


async def test_a_write_that_fails_after_ctrl_c_is_raised_and_not_also_logged(
    caplog: pytest.LogCaptureFixture,
) -> None:
    decoded: asyncio.Future[list[ConsumerRecord]] = asyncio.Future()
    writing = asyncio.create_task(_write(Mock(decode=lambda _: decoded), [], Mock()))
    await asyncio.sleep(0)
    writing.cancel()
    await asyncio.sleep(0)
    decoded.set_exception(BrokenPipeError())
    with pytest.raises(BrokenPipeError):
        await writing
    assert caplog.messages == []


def test_ctrl_c_stops_produce_after_delivering_the_lines_it_has_read(on_broker: Command) -> None:
    on_broker("topic", "create", "ctrl-c-2")
    with _started("consume", "ctrl-c-2") as consume, _started("produce", "ctrl-c-2") as produce:
        assert produce.stdin is not None
        produce.stdin.write(b"one\n")
        produce.stdin.flush()
        assert consume.stdout is not None
        assert consume.stdout.readline() == b"one\n"
        produce.send_signal(signal.SIGINT)
        assert produce.wait(DEADLINE_S) == 130
        assert produce.stderr is not None
        assert produce.stderr.read() == b"1 record acknowledged\n"


@pytest.mark.posix
def test_produce_reports_refused_records_while_its_input_is_open_and_after_ctrl_c(
    on_broker: Command,
) -> None:
    on_broker("topic", "create", "keyed", "-c", "cleanup.policy=compact")
    with _started("produce", "keyed", "--key-delimiter", ":", "--max-request-bytes", "500") as run:
        for line, reason in ((b"no key", b"compact"), (b"k:" + b"v" * 600, b"--max-request-bytes")):
            run.stdin.write(line + b"\n")
            run.stdin.flush()
            assert reason in run.stderr.readline()
        run.send_signal(signal.SIGINT)
        assert run.wait(DEADLINE_S) == 130
        counts = re.findall(rb"(\d+) (records failed|line|records ack)", run.stderr.read())
        assert [int(count) for count, _ in counts] == [2, 1, 0]


async def test_a_refused_record_gets_one_warning(monkeypatch, capsys) -> None:
    monkeypatch.setattr("minikafka.cli.records.produce.REPORT_S", 0)
    in_flight = InFlight()
    in_flight.fail(ValueError("the reason"))
    reporting = asyncio.create_task(_report_failures(in_flight))
    for _ in range(5):
        await asyncio.sleep(0)  # One check runs in each iteration of the loop.
    reporting.cancel()
    assert capsys.readouterr().err.count("the reason") == 1


def test_the_advice_for_a_binary_file_writes_one_record(on_broker: Command, tmp_path: Path) -> None:
    data = b"\x1f\x8b\x08\n\xff\n"
    advice = on_broker("produce", "whole", "--file", _file(tmp_path, data)).err
    encoded = base64.b64encode(data).decode()
    file = _file(tmp_path, re.search(r"\{.*\}", advice)[0].replace("...", encoded).encode())
    on_broker("produce", "whole", "--file", file, "--input-format", "json")
    out = on_broker("consume", "whole", "--exit-at-end", "-o", "json").out
    assert json.loads(out)["value"] == {"base64": encoded}


@contextmanager
def _started(*arguments: str) -> Generator[subprocess.Popen[bytes]]:
    """Run a command as a process; kill it at the end if it still runs."""
    process = subprocess.Popen(
        [sys.executable, "-m", "minikafka.cli.main", *arguments],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    with process:
        try:
            yield process
        finally:
            process.kill()


def test_a_carriage_return_inside_a_line_is_reported(on_broker: Command, tmp_path: Path) -> None:
    outcome = on_broker("produce", "returns", "--file", _file(tmp_path, b"a\rb\r\n"))
    assert (outcome.status, outcome.err.count("\n")) == (0, 2)
    assert on_broker("consume", "returns", "--exit-at-end", "--format", "%S").out == "3"


def test_only_the_chosen_partitions_are_read(on_broker: Command, shared_broker: Broker) -> None:
    shared_broker.create_topic("chosen", partitions=3)
    for index, value in enumerate("abcdef"):
        shared_broker.produce("chosen", value, partition=index % 3)
    read = ("consume", "chosen", "--exit-at-end", "--partition")
    assert on_broker(*read, "0").out == "a\nd\n"
    assert sorted(on_broker(*read, "1", "--partition", "2", "--from", "1").out.split()) == [
        "e",
        "f",
    ]
    assert on_broker(*read, "3")[:2] == (1, "")
    assert on_broker(*read, "0", "--group", "g")[:2] == (2, "")
    assert on_broker("consume", "never-chosen", "--partition", "0")[:2] == (1, "")


def test_times_and_a_key_select_records(on_broker: Command, shared_broker: Broker) -> None:
    shared_broker.create_topic("timed", partitions=2)
    now_ms = int(time.time() * 1000)
    with sync.Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for minutes in (90, 50, 30, 5):
            for partition, key in enumerate((b"alice", b"bob")):
                time_ms = now_ms - minutes * 60_000
                producer.send("timed", b"%s%d" % (key, minutes), key, None, partition, time_ms)

    def values(options: str) -> list[str]:
        status, out, err = on_broker("consume", "timed", *options.split())
        assert (status, err) == (0, "")
        return sorted(out.split())

    assert values("--from -1h --until -10m --key alice") == ["alice30", "alice50"]
    assert values(f"--until @{now_ms - 50 * 60_000}") == ["alice90", "bob90"]
    assert values("--until 2000-01-01T00:00Z") == values("--key carol --exit-at-end") == []
    assert values("--from -10m --until -0s") == ["alice5", "bob5"]
    assert values("--from -10m --until 2999-01-01T00:00Z --exit-at-end") == ["alice5", "bob5"]
    assert values("--key bob --max 2") == ["bob50", "bob90"]


def test_until_follows_the_topic_up_to_a_later_time(on_broker, shared_broker, monkeypatch) -> None:
    until_ms = int(time.time() + 600) * 1000
    with sync.Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for value, time_ms in (b"early", None), (b"late", until_ms), (b"behind", None):
            producer.send("followed", value, timestamp_ms=time_ms)
    answers = iter([False, False])  # The time comes after the first poll.
    monkeypatch.setattr("minikafka.cli.records.consume._has_passed", lambda _: next(answers, True))
    assert on_broker("consume", "followed", "--until", str(until_ms)) == (0, "early\n", "")


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ("--group g --until -1h", "not printed"),
        ("--group g --share --key k", "not printed"),
        ("--group g --from -1h", "reset-offsets"),
        ("--from -1h --until -2h", "later than --from"),
        ("--until end", "not a time"),
    ],
)
def test_a_selection_that_cannot_work_is_refused(minikafka: Command, options, cause) -> None:
    status, _, err = minikafka("consume", "t", *options.split())
    assert (status, cause in err) == (2, True)


@pytest.mark.parametrize("start", ["beginning", "-1", "-1h"])
def test_exit_at_end_waits_for_no_long_poll(on_broker, shared_broker, monkeypatch, start) -> None:
    """A wait for this long poll would exceed the time limit of the command's fixture."""
    patient = partial(FiniteConsumer, fetch_max_wait_ms=600_000)
    monkeypatch.setattr("minikafka.cli.records.consume.FiniteConsumer", patient)
    shared_broker.produce(f"prompt{start}", b"one")
    assert on_broker("consume", f"prompt{start}", "--from", start, "--exit-at-end").out == "one\n"
