"""The options of all clients, and their checks. PURE.

    Producer.from_config({"bootstrap.servers": "localhost:9092", "acks": "all", "linger.ms": "5"})

    suggest_keywords    checks the keyword arguments of a client class
    options_of          converts options with Java names to these keyword arguments
    value_of            reads an option that has one of some names
    parse_servers       reads the option bootstrap_servers

`options_of` understands the names of Kafka's Java clients and of librdkafka. Values can have a
type, or be strings as in a properties file. For options that take a Java class or a short name, the
common names are known. No option is ignored: an unknown option, an option of another client and an
unsupported option raise ValueError, with a hint. A fixed option is accepted with the value that the
client uses (FIXED_VALUES).
"""

import functools
import inspect
import re
from collections.abc import Callable, Mapping
from datetime import timedelta
from difflib import get_close_matches
from typing import Any, Final, get_args

from ..serializers import utf8_deserializer, utf8_serializer
from .durations import in_ms
from .security_options import (
    SECURITY_KEYWORDS,
    SECURITY_NAMES,
    is_security_name,
    security_options_of,
)
from .signatures import signature_of

type Reader = Callable[[Any], Any]
"""Converts the value of an option with a Java name; raises ValueError."""

DEFAULT_PORT: Final = 9092
_JAVA_NAME: Final = re.compile(r"\w+(\.\w+)+")
_PROTOCOL_PREFIX: Final = re.compile(r"^(SASL_)?(PLAINTEXT|SSL)://", re.IGNORECASE)


class Default(int):
    """The default of an option, which differs by its type from the same value set by the user."""


def suggest_keywords[**P, R](function: Callable[P, R]) -> Callable[P, R]:
    """Check the keyword arguments of a client's constructor, and suggest names for unknown ones.

    Raises TypeError for an unknown name, and for a value that is not of the default's type.
    """
    parameters = inspect.signature(function).parameters.values()
    defaults = {
        each.name: each.default
        for each in parameters
        if each.kind is inspect.Parameter.KEYWORD_ONLY
    }
    if any(each.name == "security" for each in parameters):
        defaults |= dict.fromkeys(SECURITY_KEYWORDS)
    known = list(defaults)
    durations = {each.name for each in parameters if timedelta in get_args(each.annotation)}
    class_name = function.__qualname__.partition(".")[0]

    @functools.wraps(function)
    def checked(*args: P.args, **kwargs: P.kwargs) -> R:
        for name, value in kwargs.items():
            if name not in defaults:
                hint = (
                    _topics_hint(class_name, name)
                    or _group_config_hint(class_name, name)
                    or _keyword_hint(name, known)
                )
                raise TypeError(f"{class_name} has no option {name!r}: {hint}")
            _check_number(
                class_name, name, in_ms(value) if name in durations else value, defaults[name]
            )
        return function(*args, **kwargs)

    return checked


def _keyword_hint(name: str, known: list[str]) -> str:
    """Return the hint for an unknown keyword; other clients often use Java's names as keywords."""
    java_name = PYTHON_NAMES.get(name, name.replace("_", "."))
    if java_name in OPTIONS:
        close = [each for each in known if each == OPTIONS[java_name][0]]
    elif remedy := PYTHON_REMEDIES.get(name) or _keyword_remedy(java_name, known):
        return remedy
    else:
        close = get_close_matches(name, known, n=1, cutoff=0.8)
        close = close or get_close_matches(name, [e for e in known if name in e], n=1, cutoff=0)
    return f"did you mean {close[0]}?" if close else f"options are {', '.join(known)}"


def _keyword_remedy(java_name: str, known: list[str]) -> str | None:
    """Return an unsupported option's hint with our keywords, unless the client lacks one."""
    remedy = _why_unsupported(java_name) or ""
    named = [OPTIONS[each[0]][0] for each in _JAVA_NAME.finditer(remedy) if each[0] in OPTIONS]
    if not remedy or any(each not in known for each in named):
        return None
    return _JAVA_NAME.sub(lambda found: OPTIONS.get(found[0], found)[0], remedy)


def _why_unsupported(java_name: str) -> str | None:
    for name, remedy in UNSUPPORTED.items():
        if java_name == name or (name.endswith(".") and java_name.startswith(name)):
            return remedy
    return None


def _topics_hint(class_name: str, name: str) -> str | None:
    """Return a hint for a consumer that gets its topics as a keyword."""
    if class_name.endswith("Consumer") and name in ("topic", "topics"):
        return f'put the topics first, without a keyword, as in {class_name}("orders", ...)'
    return None


def _group_config_hint(class_name: str, name: str) -> str | None:
    """Return a hint for an option of `Consumer` that a share group has as a config."""
    if class_name.endswith("ShareConsumer") and name in ("auto_offset_reset", "isolation_level"):
        return f"set the group's config share.{name.replace('_', '.')} (minikafka group config)"
    return None


def _check_number(class_name: str, name: str, value: object, default: object) -> None:
    """Check that the value is a number of 0 or more, or a bool, if the default is one."""
    if isinstance(default, bool):
        if not isinstance(value, bool):
            raise TypeError(f"{class_name}: {name} must be True or False, not {value!r}")
    elif isinstance(default, int):
        if not isinstance(value, int) or isinstance(value, bool):
            raise TypeError(f"{class_name}: {name} must be an integer, not {value!r}")
        if value < 0:
            raise ValueError(f"{class_name}: {name} must be 0 or more, not {value!r}")


def value_of[R](values: Mapping[str, R], option: str, name: str) -> R:
    """Return the value for a name; raises ValueError with all valid names."""
    if name not in values:
        raise ValueError(f"{option} must be one of {', '.join(values)}, not {name!r}")
    return values[name]


def parse_servers(servers: str | list[str] | tuple[str, ...]) -> tuple[tuple[str, int], ...]:
    """Convert "HOST:PORT,HOST:PORT", or a list of such strings, to pairs; raises ValueError.

    IPv6 addresses need brackets. The default port is 9092. A prefix such as SASL_SSL:// has no
    effect, as in Kafka's clients.
    """
    if not isinstance(servers, str | list | tuple):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"bootstrap_servers must be a str or a list of str, not {servers!r}")
    texts = servers.split(",") if isinstance(servers, str) else list(servers)
    if not texts:
        raise ValueError("bootstrap_servers is empty: pass the address of at least one broker")
    texts = [text for text in texts if text.strip()] or texts  # "a:1," is a list of one.
    addresses: list[tuple[str, int]] = []
    for text in (_PROTOCOL_PREFIX.sub("", text.strip()) for text in texts):
        host, colon, port = text.rpartition(":")
        if not colon or text.endswith("]"):
            host, port = text, str(DEFAULT_PORT)
        host = host.removeprefix("[").removesuffix("]")
        if not host or "/" in host or not port.isdecimal() or not 0 < int(port) < 65536:
            raise ValueError(f"bootstrap server {text!r} is not HOST:PORT")
        addresses.append((host, int(port)))
    return tuple(addresses)


def options_of(client_class: Callable[..., Any], config: Mapping[str, object]) -> dict[str, Any]:
    """Convert options with Java names to the keyword arguments of a client class.

    Raises ValueError for an option that is unknown or not supported.
    """
    known = signature_of(client_class).parameters
    class_name = getattr(client_class, "__name__", "this client")
    options = security_options_of(config)
    java_names: dict[str, str] = {}
    for java_name, value in config.items():
        if is_security_name(java_name):
            continue
        if java_name not in OPTIONS:
            _check_fixed(java_name, value)
            continue
        name, read = OPTIONS[java_name]
        if name not in known:
            if _is_fixed(java_name, value):
                continue
            hint = _group_config_hint(class_name, name) or "remove it"
            raise ValueError(f"{class_name} has no option {java_name!r}: {hint}")
        if name in options:
            names = f"{java_names[name]} and {java_name}"
            raise ValueError(f"{names} are two names of one option: remove one")
        java_names[name] = java_name
        try:
            options[name] = read(value)
        except ValueError as error:
            raise ValueError(f"{java_name}={value!r}: {error}") from error
    return options


def _is_fixed(java_name: str, value: object) -> bool:
    return str(value).lower() == FIXED_VALUES.get(java_name)


def _check_fixed(java_name: str, value: object) -> None:
    """Raise ValueError, unless the option has the fixed value that the client uses."""
    if _is_fixed(java_name, value):
        return
    if remedy := _why_unsupported(java_name):
        raise ValueError(f"option {java_name!r} is not supported: {remedy}")
    close = get_close_matches(
        java_name.replace("_", "."), [*OPTIONS, *SECURITY_NAMES], n=1, cutoff=0.5
    )
    hint = f"did you mean {close[0]}?" if close else "correct its name, or remove it"
    raise ValueError(f"unknown option {java_name!r}: {hint}")


def _unchanged(value: Any) -> Any:
    return value


def _lower_case(value: Any) -> str:
    return str(value).lower()


def _integer(value: Any) -> int:
    if isinstance(value, bool) or not isinstance(value, int | str):
        raise ValueError("must be an integer")
    return int(value)


def _boolean(value: Any) -> bool:
    known = {"true": True, "false": False}
    if str(value).lower() not in known:
        raise ValueError("must be true or false")
    return known[str(value).lower()]


def _acks(value: Any) -> Any:
    return "all" if str(value) in ("all", "-1") else _integer(value)


def _one_of(known: Mapping[str, Any]) -> Reader:
    """Return a reader that converts a name, with or without a Java package, to its `known` value.

    It returns values that are not strings unchanged.
    """

    def read(value: Any) -> Any:
        if not isinstance(value, str):
            return value
        name = value.rpartition(".")[2]
        if name not in known:
            raise ValueError(f"must be one of {', '.join(known)}")
        return known[name]

    return read


def _list_of(read: Reader) -> Reader:
    """Return a reader of a list, or of a string with commas, that calls `read` for each item."""

    def read_all(value: Any) -> Any:
        names = value.split(",") if isinstance(value, str) else value
        return [read(name.strip() if isinstance(name, str) else name) for name in names]

    return read_all


def _names(*names: str, **aliases: str) -> dict[str, str]:
    """Return a mapping of names to themselves, and of aliases to names."""
    return {name: name for name in names} | aliases


_serializer = _one_of({"StringSerializer": utf8_serializer, "ByteArraySerializer": None})
_deserializer = _one_of({"StringDeserializer": utf8_deserializer, "ByteArrayDeserializer": None})
_partitioner = _one_of(
    _names(
        "murmur2",
        "consistent_random",
        "round_robin",
        murmur2_random="murmur2",
        DefaultPartitioner="murmur2",
        RoundRobinPartitioner="round_robin",
    )
)
_named_reset = _one_of(
    _names(
        "earliest",
        "latest",
        "none",
        smallest="earliest",
        beginning="earliest",
        largest="latest",
        end="latest",
        error="none",
    )
)


def _offset_reset(value: Any) -> Any:
    is_duration = isinstance(value, str) and value.startswith("by_duration:")
    return value if is_duration else _named_reset(value)


_assignors = _list_of(
    _one_of(
        _names(
            "range",
            "roundrobin",
            "sticky",
            "cooperative-sticky",
            RangeAssignor="range",
            RoundRobinAssignor="roundrobin",
            StickyAssignor="sticky",
            CooperativeStickyAssignor="cooperative-sticky",
        )
    )
)
OPTIONS: Final[dict[str, tuple[str, Reader]]] = {
    "bootstrap.servers": ("bootstrap_servers", _unchanged),
    "metadata.broker.list": ("bootstrap_servers", _unchanged),
    "client.id": ("client_id", _unchanged),
    "request.timeout.ms": ("request_timeout_ms", _integer),
    "socket.timeout.ms": ("request_timeout_ms", _integer),
    "default.api.timeout.ms": ("default_api_timeout_ms", _integer),
    "retry.backoff.ms": ("retry_backoff_ms", _integer),
    "metadata.max.age.ms": ("metadata_max_age_ms", _integer),
    "topic.metadata.refresh.interval.ms": ("metadata_max_age_ms", _integer),
    "acks": ("acks", _acks),
    "request.required.acks": ("acks", _acks),
    "enable.idempotence": ("enable_idempotence", _boolean),
    "enable.gapless.guarantee": ("enable_gapless_guarantee", _boolean),
    "compression.type": ("compression_type", _unchanged),
    "compression.codec": ("compression_type", _unchanged),
    "linger.ms": ("linger_ms", _integer),
    "queue.buffering.max.ms": ("linger_ms", _integer),
    "batch.size": ("batch_size_bytes", _integer),
    "buffer.memory": ("buffer_memory_bytes", _integer),
    "max.request.size": ("max_request_bytes", _integer),
    "message.max.bytes": ("max_request_bytes", _integer),
    "partitioner.class": ("partitioner", _partitioner),
    "partitioner": ("partitioner", _partitioner),
    "key.serializer": ("key_serializer", _serializer),
    "value.serializer": ("value_serializer", _serializer),
    "max.block.ms": ("max_block_ms", _integer),
    "transactional.id": ("transactional_id", _unchanged),
    "transaction.timeout.ms": ("transaction_timeout_ms", _integer),
    "delivery.timeout.ms": ("delivery_timeout_ms", _integer),
    "message.timeout.ms": ("delivery_timeout_ms", _integer),
    "group.id": ("group_id", _unchanged),
    "group.instance.id": ("group_instance_id", _unchanged),
    "group.protocol": ("group_protocol", _lower_case),
    "group.remote.assignor": ("group_remote_assignor", _unchanged),
    "session.timeout.ms": ("session_timeout_ms", _integer),
    "heartbeat.interval.ms": ("heartbeat_interval_ms", _integer),
    "max.poll.interval.ms": ("max_poll_interval_ms", _integer),
    "enable.auto.commit": ("enable_auto_commit", _boolean),
    "auto.commit.interval.ms": ("auto_commit_interval_ms", _integer),
    "partition.assignment.strategy": ("partition_assignment_strategy", _assignors),
    "isolation.level": ("isolation_level", _unchanged),
    "auto.offset.reset": ("auto_offset_reset", _offset_reset),
    "fetch.min.bytes": ("fetch_min_bytes", _integer),
    "fetch.max.bytes": ("fetch_max_bytes", _integer),
    "fetch.max.wait.ms": ("fetch_max_wait_ms", _integer),
    "fetch.wait.max.ms": ("fetch_max_wait_ms", _integer),
    "max.partition.fetch.bytes": ("max_partition_fetch_bytes", _integer),
    "fetch.message.max.bytes": ("max_partition_fetch_bytes", _integer),
    "max.poll.records": ("max_poll_records", _integer),
    "share.acknowledgement.mode": ("acknowledgement_mode", _unchanged),
    "share.acquire.mode": ("acquire_mode", _unchanged),
    "check.crcs": ("check_crcs", _boolean),
    "key.deserializer": ("key_deserializer", _deserializer),
    "value.deserializer": ("value_deserializer", _deserializer),
    "allow.auto.create.topics": ("allow_auto_create_topics", _boolean),
    "configure.group": ("configure_group", _boolean),  # Only minikafka has this one.
}
"""The option and the reader of its value, by the name in Java or librdkafka."""
FIXED_VALUES: Final[dict[str, str]] = {
    "max.in.flight.requests.per.connection": "5",
    "max.in.flight": "5",
    "retries": "2147483647",
    "exclude.internal.topics": "true",
    "group.protocol": "classic",
    "api.version.request": "true",
    "client.dns.lookup": "use_all_dns_ips",
    "socket.keepalive.enable": "true",
    "metadata.max.idle.ms": "300000",
    "enable.partition.eof": "false",
    "partitioner.adaptive.partitioning.enable": "false",
}
"""Unsupported options that are accepted with one value, because the client behaves that way."""
UNSUPPORTED: Final[dict[str, str]] = {
    "security.providers": "TLS is that of Python's module ssl",
    "config.providers": "read the file with read_client_config, which replaces placeholders",
    "config.providers.": "read the file with read_client_config, which replaces placeholders",
    "sasl.kerberos.": "Kerberos is not supported",
    "sasl.oauthbearer.": "set oauth_cb to a function that returns the token",
    "sasl.login.": "Java classes cannot log in: set sasl.jaas.config, or oauth_cb for a token",
    "sasl.client.callback.handler.class": "Java classes cannot log in: set sasl.jaas.config",
    "transaction.two.phase.commit.enable": "two-phase commit is not supported",
    "retries": "set delivery.timeout.ms: records are retried until then",
    "message.send.max.retries": "set delivery.timeout.ms: records are retried until then",
    "max.in.flight": "remove it: the limit is always 5, and records stay in order",
    "max.in.flight.": "remove it: the limit is always 5, and records stay in order",
    "queue.buffering.max.kbytes": "set buffer.memory, which counts bytes",
    "queue.buffering.max.messages": "set buffer.memory, which counts bytes",
    "batch.num.messages": "set batch.size, which counts bytes",
    "interceptor.classes": "interceptors are not supported: wrap the calls",
    "metric.reporters": "metrics are not supported; use Consumer.lag()",
    "metrics.": "metrics are not supported; use Consumer.lag()",
    "statistics.interval.ms": "metrics are not supported",
    "enable.metrics.push": "metrics are not supported",
    "client.rack": "consumers read from leaders only",
    "client.dns.lookup": "remove it: the client tries all addresses",
    "receive.buffer.bytes": "the operating system sizes the buffers of its sockets",
    "send.buffer.bytes": "the operating system sizes the buffers of its sockets",
    "socket.": "socket options are those of the operating system; see request.timeout.ms",
    "connections.max.idle.ms": "idle connections stay open until the broker closes them",
    "reconnect.backoff.": "set retry.backoff.ms: the first wait, which doubles up to 1 s",
    "retry.backoff.max.ms": "the wait doubles from retry.backoff.ms up to 1 s",
    "compression.level": "each codec uses its default level",
    "compression.gzip.level": "gzip uses its default level",
    "compression.lz4.level": "lz4 uses its default level",
    "compression.zstd.level": "zstd uses its default level",
    "metadata.max.idle.ms": "producers forget a topic that they have not used for 5 minutes",
    "metadata.recovery.": "the client always tries the bootstrap servers as well",
    "partitioner.adaptive.partitioning.enable": "slow partitions get as many records as others",
    "partitioner.availability.timeout.ms": "slow partitions get as many records as others",
    "partitioner.ignore.keys": "send with partition=, or without a key",
    "sticky.partitioning.linger.ms": "the partitioner changes the partition after batch.size bytes",
    "exclude.internal.topics": "a pattern never matches an internal topic",
    "enable.partition.eof": "compare position() with end_offsets()",
    "enable.auto.offset.store": "set enable.auto.commit=false, and call commit(record)",
    "api.version.request": "the client always requests API versions, which needs Kafka 0.10",
    "broker.": "the client always requests API versions",
    "debug": "set the level of the logger `minikafka`",
    "log.": "set the level of the logger `minikafka`",
    "internal.": "this option is internal to the Java client",
}
"""Unsupported options with a hint; a name that ends with a dot stands for all that start with it.
"""
PYTHON_NAMES: Final = {
    "api_version": "api.version.request",
    "api_version_auto_timeout_ms": "api.version.request",
    "max_batch_size": "batch.size",
    "rebalance_timeout_ms": "max.poll.interval.ms",
}
"""Keywords of kafka-python and aiokafka, and the names under which the tables above have them."""
PYTHON_REMEDIES: Final = {
    "consumer_timeout_ms": "loop over until_end(), which stops at the end of the partitions",
    "loop": "remove it: a client uses the event loop in which it is started",
}
"""Hints for those of their keywords that Java does not have."""
