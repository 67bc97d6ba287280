"""`minikafka produce`: writes each line of stdin or of a file as a record.

    bytes -> batches of lines -> records -> producer -> number of acknowledgements

A line is text (a value, or a key and a value), or a whole record as `consume -o json` prints it.
With a schema, the key or the value is JSON, and is written as a Schema Registry serializer would.

The command reads no faster than the cluster writes, so memory is limited to MAX_IN_FLIGHT records
and the producer's buffer. Counts go to stderr; the exit status is 1 if a record failed.
"""

import asyncio
import os
import re
import stat
import sys
from collections import Counter
from collections.abc import AsyncIterator, Generator, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import repeat
from operator import length_hint
from typing import TYPE_CHECKING, Any, Final

import click

from ...client.produce.in_flight import InFlight
from ...client.produce.table import Arguments, Table
from ...client.producer import (
    MAX_REQUEST_BYTES,
    Acks,
    CompressionName,
    Producer,
    send_records,
)
from ...client.record import ProducerRecord
from ...hosting.printable import printable
from ...hosting.shell_command import shell_command
from ...hosting.system.terminal import shell_quote
from ...protocol.errors import ErrorCode, error_class
from .. import command
from ..command import Bootstrap, acks_option, compression_option
from ..failure import Failure
from ..terminal import completion
from ..terminal.table import counted
from .input_lines import FOR_BINARY_DATA, MAX_LINE_BYTES, line_batches
from .record_format import (
    HOW_TO_CONVERT,
    MAX_JSON_GROWTH,
    NO_SCHEMAS,
    Schemas,
    is_json_line,
    json_size_bytes,
    parse_json,
    parse_json_line,
    unescape,
)

if TYPE_CHECKING:
    from .expiry import Expiry

MAX_IN_FLIGHT: Final = 50_000
REPORT_S: Final = 0.4
"""The time between checks for failed records; it takes up to two checks to find one."""
MessageTooLarge: Final = error_class(ErrorCode.MESSAGE_TOO_LARGE)

NO_DELIMITER: Final = "without the key delimiter: written as records without a key"
NOT_UTF_8: Final = (
    "not in UTF-8: written unchanged. Next time, convert the input first "
    f"({HOW_TO_CONVERT}). {FOR_BINARY_DATA}"
)
HAS_CR: Final = (
    "with a carriage return inside: written unchanged. If it should end a line, convert the input "
    r"next time (tr '\r' '\n')"
)
LOOKS_LIKE_JSON: Final = (
    "the input is the output of `consume -o json`: to restore its records, add --input-format "
    "json; to write each whole line as a value, add --input-format text"
)
OPEN_QUOTE: Final = re.compile(rb'"(?:[^"]|"")*+')
"""A quoted field of CSV without its end; two quotes stand for one within the field."""


class QuotedKey(ValueError):
    """The key delimiter or the end of a line is within a quoted field of CSV."""

    def __str__(self) -> str:
        return (
            "the key opens a quote and does not close it, as in CSV with the delimiter or a line "
            "break in a field. This command does not parse CSV: load it with Python's "
            "csv.DictReader and send_many, or add --raw to keep such keys"
        )


class _Producer(Producer):
    _WARNS_OF_EXPIRY = False  # The command refuses such records, unless the user allows them.


@dataclass(frozen=True, slots=True)
class Task:
    """The validated options of the command."""

    topic: str | None
    """None stands for the topic in each line of JSON."""
    key: bytes | None
    key_delimiter: bytes | None
    headers: tuple[tuple[str, bytes], ...]
    partition: int | None
    acks: Acks
    compression: CompressionName
    max_request_bytes: int
    is_raw: bool
    input_format: str | None
    allows_expired: bool
    key_schema: str | None
    key_message: str | None
    value_schema: str | None
    value_message: str | None
    schemas: Schemas = NO_SCHEMAS
    """The encoders for the last four options, once the cluster has been asked."""

    @property
    def has_json(self) -> bool:
        """Whether the lines are JSON, as whole records or for a schema."""
        return self.input_format == "json" or any(self.schemas)


@click.command(context_settings={"allow_extra_args": True})
@click.argument("topic", required=False, shell_complete=completion.topics)
@click.option("-k", "--key", metavar="KEY", help="Key of every record.")
@click.option(
    "--key-delimiter",
    metavar="TEXT",
    help=r"Text between the key and the value of a line, such as : or \t (tab).",
)
@click.option(
    "--header",
    "headers",
    metavar="NAME=VALUE",
    multiple=True,
    help="Add a header to every record; repeatable.",
)
@click.option(
    "--partition",
    metavar="N",
    type=click.IntRange(min=0),
    help="Partition to write to; default: chosen by the key, or any for records without a key.",
)
@acks_option
@compression_option
@click.option(
    "--max-request-bytes",
    type=click.IntRange(min=1),
    default=MAX_REQUEST_BYTES,
    show_default=True,
    metavar="BYTES",
    help="Maximum size of a request, and so of a record; see also max.message.bytes of the topic.",
)
@click.option("--raw", "is_raw", is_flag=True, help="Keep every byte of a line except the newline.")
@click.option(
    "--input-format",
    type=click.Choice(["text", "json"]),
    help="A line is a value (text, the default), or a record as consume -o json prints it (json).",
)
@click.option(
    "--allow-expired",
    "allows_expired",
    is_flag=True,
    help="With --input-format json: also write records that are older than the topic's retention.",
)
@click.option("--file", metavar="FILE", help="Read this file instead of stdin.")
@click.option(
    "--value-schema",
    metavar="SCHEMA",
    help="Values are JSON, and are written with this schema: a file, SUBJECT[:VERSION] or an id.",
)
@click.option("--key-schema", metavar="SCHEMA", help="The same for keys.")
@click.option(
    "--value-message", metavar="NAME", help="Message of a Protobuf schema; default: the first."
)
@click.option("--key-message", metavar="NAME", help="The same for keys.")
@command.cluster_options
@click.pass_context
def produce(
    context: click.Context,
    topic: str | None,
    key: str | None,
    key_delimiter: str | None,
    headers: tuple[str, ...],
    file: str | None,
    bootstrap: Bootstrap,
    **options: Any,
) -> None:
    """Write each line of the input to a topic as a record.

    A topic that does not exist is created, unless the broker forbids it. A line without the key
    delimiter becomes a record without a key. The command stops at a key that opens a quote and
    does not close it, since it does not parse CSV.

    Text in UTF-16 is converted to UTF-8; a byte order mark and the \\r of \\r\\n are removed. In an
    input without any \\n, \\r ends a line. --raw turns this off, but each \\n still ends a record.

    With --input-format json, records keep their key, value, headers, timestamp and partition, and
    without TOPIC also their topic. The command stops at the first invalid line, and refuses
    records that the topic's retention would delete at once.

    A schema can be Avro, Protobuf or JSON Schema. A file is registered under the subject
    TOPIC-value or TOPIC-key. The command stops at the first line that does not fit the schema.

    \b
    Examples:
      echo hello | minikafka produce greetings
      minikafka produce orders --file orders.txt --key-delimiter : --compression lz4
      minikafka produce --input-format json --file backup.jsonl
      minikafka produce orders --value-schema order.avsc < orders.jsonl
    """
    is_json = options["input_format"] == "json"
    if topic is None and not is_json:
        raise click.MissingParameter(ctx=context, param_hint="'TOPIC'", param_type="argument")
    if is_json and (key is not None or key_delimiter or options["is_raw"]):
        raise click.UsageError("--key, --key-delimiter and --raw are only for --input-format text")
    if options["allows_expired"] and not is_json:
        raise click.UsageError("--allow-expired is only for --input-format json")
    if topic is not None and context.args:
        raise click.UsageError(_remedy_for_input(topic, file, context.args), context)
    if key is not None and key_delimiter:
        raise click.UsageError("--key and --key-delimiter cannot be used together")
    _check_schema_options(options, has_keys=is_json or key is not None or bool(key_delimiter))
    task = Task(
        topic,
        None if key is None else key.encode(),
        unescape(key_delimiter) if key_delimiter else None,
        tuple(_header(text) for text in headers),
        **options,
    )
    with _open(file) as descriptor:
        command.run_until_terminated(_produce(bootstrap, task, descriptor))


def _check_schema_options(options: dict[str, Any], *, has_keys: bool) -> None:
    for part in Schemas._fields:
        if options[f"{part}_message"] is not None and options[f"{part}_schema"] is None:
            raise click.UsageError(f"--{part}-message needs --{part}-schema")
    if options["key_schema"] is not None and not has_keys:
        raise click.UsageError("--key-schema needs --key, --key-delimiter or --input-format json")


async def _with_schemas(bootstrap: Bootstrap, task: Task) -> Task:
    """Return the task with its encoders; raises Failure."""

    async def find(part: str, schema: str | None, message: str | None) -> Any:
        if schema is None:
            return None
        from .encoded import encoder  # Imported on use, for a fast start.

        return await encoder(bootstrap, task.topic, part, schema, message)

    key = await find("key", task.key_schema, task.key_message)
    value = await find("value", task.value_schema, task.value_message)
    return replace(task, schemas=Schemas(key, value))


async def _produce(bootstrap: Bootstrap, task: Task, descriptor: int) -> None:
    """Send every line; raises Failure if a record was not written."""
    producer = _Producer(
        **bootstrap.options,
        acks=task.acks,
        check_timestamp_unit=False,  # `Expiry` refuses such a record if it would be lost.
        compression_type=task.compression,
        max_request_bytes=task.max_request_bytes,
        request_timeout_ms=command.REQUEST_TIMEOUT_MS,
    )
    in_flight = InFlight()
    problems: list[str] = []
    await command.check_advertised(bootstrap)
    task = await _with_schemas(bootstrap, task)
    expiry = await _check_file(bootstrap, task, descriptor)
    warnings = Counter[str]()
    reporting = asyncio.create_task(_report_failures(in_flight))
    try:
        async with await command.connect(producer):
            try:
                await _send_lines(producer, task, descriptor, in_flight, warnings, expiry)
            except Failure as error:
                problems.append(error.message)
            await in_flight.settle(0)
    except BaseException:  # Ctrl-C, or an error that has a message of its own
        in_flight.count_out_of_order()
        if in_flight.failed_count:
            _warn(_failures(in_flight.failed_count, in_flight.first_error))
        raise
    finally:
        reporting.cancel()
        for warning, count in warnings.items():
            click.echo(f"{counted(count, 'line')} {warning}", err=True)
        # With acks 0, the broker does not respond.
        result = "acknowledged" if task.acks else "sent"
        click.echo(f"{counted(in_flight.acknowledged_count, 'record')} {result}", err=True)
    if in_flight.failed_count:
        problems.append(_failures(in_flight.failed_count, in_flight.first_error))
    if problems:
        raise Failure(". ".join(problems)) from in_flight.first_error


async def _report_failures(in_flight: InFlight) -> None:
    """Warn of failed records while the command runs: the input of `tail -f` never ends."""
    reported_count = 0
    while True:
        acknowledged_count = in_flight.acknowledged_count
        await asyncio.sleep(REPORT_S)
        # While acknowledgements flow, the sender counts failures too, and at a lower cost.
        if in_flight.acknowledged_count == acknowledged_count:
            in_flight.count_out_of_order()
        if in_flight.failed_count > reported_count:
            reported_count = in_flight.failed_count
            _warn(f"so far, {_failures(reported_count, in_flight.last_error)}")


def _failures(count: int, error: BaseException | None) -> str:
    remedy = "; see --max-request-bytes" if isinstance(error, MessageTooLarge) else ""
    return f"{counted(count, 'record')} failed: {error}{remedy}"


def _warn(text: str) -> None:
    click.echo(f"warning: {printable(text)}", err=True)


def _lines(task: Task, descriptor: int) -> AsyncIterator[list[bytes]]:
    max_bytes = MAX_JSON_GROWTH * task.max_request_bytes if task.has_json else 0
    return line_batches(
        descriptor,
        is_raw=task.is_raw,
        allows_binary=task.input_format == "text" or b"\0" in (task.key_delimiter or b""),
        max_bytes=max(MAX_LINE_BYTES, max_bytes),
    )


async def _check_file(bootstrap: Bootstrap, task: Task, descriptor: int) -> Expiry | None:
    """Raise Failure if a file has an expired record; for a pipe, return the check of each line."""
    if task.input_format != "json" or task.allows_expired:
        return None
    from .expiry import Expiry  # Imported on use, for a fast start.

    expiry = Expiry(bootstrap, task.topic)
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        return expiry
    start, number = os.lseek(descriptor, 0, os.SEEK_CUR), 1
    async for lines in _lines(task, descriptor):
        if expired := await expiry.first_expired(lines):
            raise Failure(f"line {number + expired[0]}: {expired[1]}. Nothing was written")
        number += len(lines)
    os.lseek(descriptor, start, os.SEEK_SET)
    return None


async def _send_lines(
    producer: Producer,
    task: Task,
    descriptor: int,
    in_flight: InFlight,
    warnings: Counter[str],
    expiry: Expiry | None,
) -> None:
    """Send the records; raises Failure at the first line that is invalid."""
    may_be_backup = task.input_format is None and not task.is_raw
    line_count = 0
    async for lines in _lines(task, descriptor):
        if may_be_backup and (first := next(filter(bytes.strip, lines), None)):
            may_be_backup = False
            if is_json_line(first):
                raise Failure(LOOKS_LIKE_JSON)
        if expired := expiry and await expiry.first_expired(lines):
            del lines[expired[0] :]
        if not task.is_raw and task.input_format != "json":
            _count_unusual(lines, warnings)
        line_count += len(lines)
        unread = iter(lines)
        try:
            await _send(
                producer, _table(lines, task) or _records(unread, task, warnings), in_flight
            )
        except ValueError as error:
            number = line_count - length_hint(unread)
            is_of_line = task.has_json or isinstance(error, QuotedKey)
            raise Failure(_stop_at(number, error) if is_of_line else str(error)) from error
        if expired:
            raise Failure(_stop_at(line_count + 1, expired[1]))
        await in_flight.settle(MAX_IN_FLIGHT)


async def _send(producer: Producer, records: Iterable[Arguments], in_flight: InFlight) -> None:
    """Send records, and continue behind each one that is too large."""
    while True:
        try:
            return await send_records(producer, records, in_flight.add_span)
        except MessageTooLarge as error:
            in_flight.fail(error)


def _stop_at(number: int, cause: object) -> str:
    return (
        f"line {number}: {cause}. This line and the following ones were not written: to resume, "
        f"pass the input through `tail -n +{number}`"
    )


def _count_unusual(lines: Sequence[bytes], warnings: Counter[str]) -> None:
    text = b"\n".join(lines)
    if _is_utf_8(text) and b"\r" not in text:
        return
    for line in lines:
        if not _is_utf_8(line):
            warnings[NOT_UTF_8] += 1
        elif b"\r" in line:
            warnings[HAS_CR] += 1


def _table(lines: list[bytes], task: Task) -> Table | None:
    """Convert all lines at once; return None if one of them needs a closer look."""
    if task.has_json or not lines:
        return None
    keys, values = [task.key] * len(lines), lines
    if task.key_delimiter is not None:
        keys, found, values = zip(
            *map(bytes.partition, lines, repeat(task.key_delimiter)), strict=True
        )
        if not all(found) or b'\n"' in b"\n".join((b"", *keys)):
            return None
    return Table(task.topic or "", values, keys, task.headers, task.partition)


def _records(lines: Iterator[bytes], task: Task, warnings: Counter[str]) -> Iterator[Arguments]:
    """Convert lines one by one, so that an error belongs to the last one that was taken."""
    if task.has_json:
        lines = filter(bytes.strip, lines)
    if task.input_format == "json":
        return (_from_json(line, task) for line in lines)
    pairs: Iterable[tuple[bytes | None, bytes | None]] = zip(repeat(task.key), lines)
    if task.key_delimiter is not None:
        pairs = _split_keys(lines, task.key_delimiter, task, warnings)
    if task.has_json:
        pairs = ((_encoded(key, "key", task), _encoded(data, "value", task)) for key, data in pairs)
    topic, headers, partition = task.topic or "", task.headers, task.partition
    return ((topic, value, key, headers, partition, None) for key, value in pairs)


def _split_keys(
    lines: Iterable[bytes], delimiter: bytes, task: Task, warnings: Counter[str]
) -> Iterator[tuple[bytes | None, bytes]]:
    """Yield the key and the value of each line; a key in JSON may contain the delimiter.

    Raises QuotedKey.
    """
    size, is_json = len(delimiter), bool(task.schemas.key)
    quote = None if is_json or task.is_raw else b'"'
    for line in lines:
        end = line.find(delimiter, json_size_bytes(line) if is_json else 0)
        if line[:1] == quote and OPEN_QUOTE.fullmatch(line, 0, end if end >= 0 else len(line)):
            raise QuotedKey
        if end >= 0:
            yield line[:end], line[end + size :]
        else:
            warnings[NO_DELIMITER] += 1
            yield None, line


def _encoded(text: bytes | None, part: str, task: Task) -> bytes | None:
    """Write the JSON of a key or a value with its schema, if any. No text is null."""
    if getattr(task.schemas, part) is None:
        return text
    if not text or text.isspace():
        return None
    try:
        value = parse_json(text)
    except ValueError as error:
        raise ValueError(f"in the {part}: {error}") from error
    return task.schemas.encode(part, value)


def _from_json(line: bytes, task: Task) -> ProducerRecord:
    """Return the record in a line of JSON, changed by the options; raises ValueError."""
    record = parse_json_line(line, task.headers, task.schemas)
    if task.topic is not None:
        record = record._replace(topic=task.topic)
    elif not record.topic:
        raise ValueError('"topic" is missing: add it, or name a topic after `minikafka produce`')
    return record if task.partition is None else record._replace(partition=task.partition)


def _is_utf_8(line: bytes) -> bool:
    if line.isascii():
        return True
    try:
        line.decode()
    except UnicodeDecodeError:
        return False
    return True


def _remedy_for_input(topic: str, file: str | None, extra: Sequence[str]) -> str:
    """Return the message for extra arguments, which are file names or records."""
    text = " ".join(extra if file is None else [file, *extra])
    if file is not None or os.path.exists(text):
        return f"to read a file, use --file {shell_quote(text)}"
    produce = shell_command("minikafka produce", topic)
    return f"to write a record, use echo {shell_quote(text)} | {produce}"


def _header(text: str) -> tuple[str, bytes]:
    name, equals, value = text.partition("=")
    if not equals:
        raise click.BadParameter(f"--header takes NAME=VALUE, not {text!r}")
    return name, value.encode()


@contextmanager
def _open(file: str | None) -> Generator[int]:
    """Open the file, or use stdin without one; raises click.UsageError."""
    if file is None:
        yield sys.stdin.fileno()
        return
    try:
        opened = open(file, "rb", buffering=0)  # noqa: SIM115 - only its own errors are caught
    except OSError as error:
        raise click.UsageError(f"cannot read {file}: {error.strerror}") from error
    with opened:
        yield opened.fileno()
