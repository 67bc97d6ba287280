"""The pytest plugin: fixtures with brokers that are empty at the start of each test.

    def test_an_order_is_stored(kafka_broker):
        kafka_broker.produce("orders", b"apples")
        assert [record.value for record in kafka_broker.records("orders")] == [b"apples"]

The package registers this module as an entry point, so pytest loads it in every run. Therefore it
imports the rest of the package only when a test uses a fixture.
"""

import os
import re
import sys
from collections.abc import Generator, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING, Any, Final, NoReturn

import pytest

if TYPE_CHECKING:
    from .broker import Broker
    from .cluster import Cluster
    from .external import ExternalKafka
    from .kafka import Kafka
    from .queues import Queues
    from .registry import Registry

EXTERNAL: Final = "KAFKA_TEST_BOOTSTRAP_SERVERS"
"""The variable with the address of another Kafka cluster, which the tests then use."""
MAX_TOPIC_CHARACTERS: Final = 249
NUMBER_SETTINGS: Final = {
    "minikafka_port": "port of kafka_broker; default: a free one",
    "minikafka_cluster_port": "first port of kafka_cluster; default: free ones",
    "minikafka_registry_port": "port of kafka_registry; default: a free one",
    "minikafka_node_id": "id of kafka_broker, and first id of kafka_cluster; default: 1",
}
"""These are not fixtures, because many suites have a fixture such as `kafka_port` of their own."""
ENV_SETTING: Final = "minikafka_env"
SESSION_FIXTURES: Final = ("kafka_session_broker", "kafka_session_cluster")
_OUTER: Final = pytest.StashKey[dict[str, str | None]]()
"""The variables of minikafka as they were before the first broker has started."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Declare the settings of the fixtures, for pytest's configuration file and its option -o."""
    for name, meaning in NUMBER_SETTINGS.items():
        parser.addini(name, meaning)
    parser.addini(ENV_SETTING, "environment variables that get the brokers' address", "args")


@pytest.fixture(scope="session")
def kafka_options() -> Sequence[str]:
    """Options of `minikafka serve` for the brokers of all tests; override it in conftest.py."""
    return ()


@pytest.fixture
def kafka_broker(kafka_session_broker: "Broker", pytestconfig: pytest.Config) -> "Iterator[Broker]":
    """A running broker without topics and groups."""
    kafka_session_broker.recover()
    kafka_session_broker.reset()
    with _address_in_variables(kafka_session_broker, pytestconfig):
        yield kafka_session_broker


@pytest.fixture
def kafka_cluster(
    kafka_session_cluster: "Cluster", pytestconfig: pytest.Config
) -> "Iterator[Cluster]":
    """Three running brokers without topics and groups."""
    kafka_session_cluster.recover()
    kafka_session_cluster.reset()
    with _address_in_variables(kafka_session_cluster, pytestconfig):
        yield kafka_session_cluster


@pytest.fixture
def kafka_topic(kafka_broker: "Broker", request: pytest.FixtureRequest) -> str:
    """The name of a new topic on `kafka_broker`, with one partition."""
    name = re.sub(r"[^\w.-]+", "-", request.node.name, flags=re.ASCII)[:MAX_TOPIC_CHARACTERS]
    kafka_broker.create_topic(name, 1)
    return name


@pytest.fixture
def kafka_queues(kafka_broker: "Broker") -> "Iterator[Queues]":
    """Lets all queues of `minikafka.tasks` use `kafka_broker`; lists their jobs and runs them."""
    from .queues import Queues

    with Queues(kafka_broker) as queues:
        yield queues


@pytest.fixture
def kafka_registry(kafka_broker: "Broker", kafka_session_registry: "Registry") -> "Registry":
    """A Schema Registry without schemas, for `kafka_broker`; it needs the extra `registry`."""
    return kafka_session_registry


@pytest.fixture(scope="session")
def kafka_session_registry(
    kafka_session_broker: "Broker", pytestconfig: pytest.Config
) -> "Iterator[Registry]":
    """The registry behind `kafka_registry`, for fixtures that last longer than a test."""
    from .registry import Registry

    port = _port(pytestconfig, "minikafka_registry_port")
    with Registry(kafka_session_broker, port=port) as registry:
        yield registry


@pytest.fixture(scope="session")
def kafka_session_broker(
    _external_kafka: "ExternalKafka | None",
    kafka_options: Sequence[str],
    pytestconfig: pytest.Config,
) -> "Iterator[Broker | ExternalKafka]":
    """The broker behind `kafka_broker`, for fixtures that last longer than a test.

    Only tests that use `kafka_broker` reset it. Each worker of pytest-xdist has its own.
    """
    from .broker import Broker

    if _external_kafka is None:
        port = _port(pytestconfig, "minikafka_port")
        kafka = Broker(*kafka_options, port=port, node_id=_node_id(pytestconfig))
    else:
        kafka = nullcontext(_external_kafka)
    with kafka as broker, _address_in_variables(broker, pytestconfig):
        yield broker


@pytest.fixture(scope="session")
def kafka_session_cluster(
    _external_kafka: "ExternalKafka | None",
    kafka_options: Sequence[str],
    pytestconfig: pytest.Config,
) -> "Iterator[Cluster | ExternalKafka]":
    """The cluster behind `kafka_cluster`, for fixtures that last longer than a test."""
    from .cluster import Cluster

    if _external_kafka is None:
        port = _port(pytestconfig, "minikafka_cluster_port")
        kafka = Cluster(*kafka_options, port=port, node_id=_node_id(pytestconfig))
    else:
        kafka = nullcontext(_external_kafka)
    with kafka as cluster, _address_in_variables(cluster, pytestconfig):
        yield cluster


@pytest.fixture(autouse=True)
def _minikafka_variables(request: pytest.FixtureRequest) -> Iterator[None]:
    """Keeps a broker's address from other tests; it ends after the test's other fixtures."""
    before = dict(os.environ)
    with _variables_of_test(request):
        yield
    if environment := sys.modules.get(f"{__package__}.environment"):
        environment.remove_leftovers(before)


@pytest.fixture(scope="session")
def _external_kafka() -> "Iterator[ExternalKafka | None]":
    """The cluster that the user chose for the tests, if any."""
    servers = os.environ.get(EXTERNAL)
    if not servers:
        yield None
        return
    if _is_parallel():
        raise ValueError(f"parallel tests cannot share the cluster in {EXTERNAL}: omit -n")
    from .external import ExternalKafka

    class SkippingKafka(ExternalKafka):
        """Skips tests that need more than Apache Kafka offers, such as its faults and clock."""

        def __getattr__(self, name: str) -> NoReturn:
            if name.startswith("_"):
                raise AttributeError(name)
            pytest.skip(f"`{name}` needs a broker of minikafka")

    with SkippingKafka(servers) as kafka:
        yield kafka


@contextmanager
def _variables_of_test(request: pytest.FixtureRequest) -> Generator[None]:
    """Make the variables independent of the brokers that earlier tests have started."""
    if used := [name for name in SESSION_FIXTURES if name in request.fixturenames]:
        with _address_in_variables(request.getfixturevalue(used[0]), request.config):
            yield
        return
    with pytest.MonkeyPatch.context() as patch:
        for name, value in request.config.stash.get(_OUTER, dict[str, None]()).items():
            if value is None:
                patch.delenv(name, raising=False)
            else:
                patch.setenv(name, value)
        yield


@contextmanager
def _address_in_variables(kafka: "Kafka", config: pytest.Config) -> Generator[None]:
    from ..client.options.config_file import BOOTSTRAP_VARIABLE, VARIABLE
    from .environment import variables_for

    config.stash.setdefault(
        _OUTER, {name: os.environ.get(name) for name in (BOOTSTRAP_VARIABLE, VARIABLE)}
    )
    # A suite may override the session's fixture with an object that lacks `client_config`.
    settings = getattr(kafka, "client_config", {"bootstrap.servers": kafka.bootstrap_servers})
    with variables_for(settings, [BOOTSTRAP_VARIABLE, *(_setting(config, ENV_SETTING) or ())]):
        yield


def _node_id(config: pytest.Config) -> int:
    return _number(config, "minikafka_node_id", default=1)


def _port(config: pytest.Config, setting: str) -> int:
    port = _number(config, setting, default=0)
    if port and _is_parallel():
        raise ValueError(f"parallel tests cannot share the port in {setting}: omit -n")
    return port


def _number(config: pytest.Config, setting: str, default: int) -> int:
    text = _setting(config, setting) or str(default)
    if not text.isdecimal():
        raise ValueError(f"the pytest setting {setting} must be a number, not {text!r}")
    return int(text)


def _setting(config: pytest.Config, name: str) -> Any:
    try:
        return config.getini(name)
    except ValueError:  # A conftest.py has imported the fixtures without loading the plugin.
        return None


def _is_parallel() -> bool:
    return int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")) > 1
