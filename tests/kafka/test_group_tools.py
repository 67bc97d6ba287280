"""Apache Kafka's tools for groups work; `make scenarios` expects the same output from Kafka."""

import re
from collections.abc import Callable, Iterator

import pytest

from minikafka.sync import AdminClient

from ..compat.scenarios.members import OURS
from ..compat.scenarios.scene import Scene, our_cluster, poll_until
from ..support import effort
from ..support.waiting import DEADLINE_MS, block_until
from .apache_kafka import KafkaTools
from .json_program import ProgramError

CONSUMER_GROUPS = "consumer.group.ConsumerGroupCommand"
SHARE_GROUPS = "consumer.group.ShareGroupCommand"
type Tool = Callable[..., list[str]]


@pytest.fixture(
    scope="module", params=["minikafka", "kafka"] if effort.is_long() else ["minikafka"]
)
def nodes(request: pytest.FixtureRequest):
    if request.param == "kafka":
        yield request.getfixturevalue("kafka_with_groups")
    else:
        with our_cluster(1) as cluster:
            yield cluster


@pytest.fixture
def scene(nodes) -> Iterator[Scene]:
    """A group, and a topic with the numbers 0 to 4."""
    with (
        AdminClient(bootstrap_servers=nodes.bootstrap_servers) as admin,
        Scene(nodes, admin, OURS) as scene,
    ):
        scene.create()
        scene.write(range(5))
        yield scene


@pytest.fixture
def tool(kafka_tools: KafkaTools, scene: Scene) -> Tool:
    """Return a function that runs a tool; NAME stands for the name of the group and the topic."""

    def run(name: str, options: str) -> list[str]:
        arguments = f"--bootstrap-server {scene.servers} {options}".replace("NAME", scene.name)
        lines = kafka_tools.run(name, *arguments.split())
        return [line.replace(scene.name, "NAME".ljust(len(scene.name))).rstrip() for line in lines]

    return run


def row(lines: list[str], *columns: str) -> list[str]:
    """Return cells of the one row of a table that is about the group."""
    header = next(line for line in lines if line.startswith("GROUP"))
    (found,) = (line for line in lines if line.startswith("NAME"))
    starts = (re.search(rf"(?<!\S){re.escape(each)}(?!\S)", header).start() for each in columns)
    return [found[start:].split()[0] for start in starts]


@pytest.mark.long
def test_kafka_consumer_groups(scene: Scene, tool: Tool) -> None:
    member = scene.consumer()
    poll_until(lambda: len(member.values) == 5, member)
    member.commit()
    scene.write([5])
    assert "NAME" in tool(CONSUMER_GROUPS, "--list")
    assert row(tool("GroupsCommand", "--list --consumer"), "TYPE") == ["Consumer"]
    describe = "--describe --group NAME --verbose"
    assert row(tool(CONSUMER_GROUPS, describe), "CURRENT-OFFSET", "LAG") == ["5", "1"]
    state = tool(CONSUMER_GROUPS, f"{describe} --state")
    assert row(state, "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS") == ["uniform", "Stable", "1"]
    members = tool(CONSUMER_GROUPS, f"{describe} --members")
    assert row(members, "#PARTITIONS", "CURRENT-EPOCH", "TARGET-EPOCH") == ["1", "2", "2"]
    assert "GroupNotEmptyException" in "".join(tool(CONSUMER_GROUPS, "--delete --group NAME"))
    member.close()
    tool(CONSUMER_GROUPS, "--reset-offsets --group NAME --all-topics --shift-by -3 --execute")
    options = "--topic NAME --group NAME --command-property group.protocol=consumer"
    lines = tool("consumer.ConsoleConsumer", f"{options} --max-messages 2")
    assert lines == ["2", "3", "Processed a total of 2 messages"]
    assert row(tool(CONSUMER_GROUPS, describe), "CURRENT-OFFSET") == ["4"]
    tool(CONSUMER_GROUPS, "--delete-offsets --group NAME --topic NAME")
    assert scene.admin.list_group_offsets(scene.name) == {}
    tool(CONSUMER_GROUPS, "--delete --group NAME")
    assert "NAME" not in tool(CONSUMER_GROUPS, "--list")


def test_kafka_share_groups(scene: Scene, tool: Tool) -> None:
    member = scene.share_consumer()
    member.take()
    assert member.settle([0, 3]) == []
    assert "NAME" in tool(SHARE_GROUPS, "--list")
    assert row(tool("GroupsCommand", "--list --share"), "TYPE", "PROTOCOL") == ["Share", "share"]
    describe = "--describe --group NAME --verbose"
    assert row(tool(SHARE_GROUPS, describe), "LAG") == ["3"]
    assert row(tool(SHARE_GROUPS, f"{describe} --state"), "STATE", "#MEMBERS") == ["Stable", "1"]
    assert row(tool(SHARE_GROUPS, f"{describe} --members"), "#PARTITIONS") == ["1"]
    member.close()
    tool(SHARE_GROUPS, "--reset-offsets --group NAME --topic NAME --to-earliest --execute")
    assert row(tool(SHARE_GROUPS, describe), "START-OFFSET", "LAG") == ["0", "5"]
    options = f"--topic NAME --group NAME --max-messages 5 --timeout-ms {DEADLINE_MS}"
    lines = tool("consumer.ConsoleShareConsumer", options)
    assert lines == [*"01234", "Processed a total of 5 messages"]
    block_until(lambda: row(tool(SHARE_GROUPS, describe), "LAG") == ["0"])
    tool(SHARE_GROUPS, "--delete-offsets --group NAME --topic NAME")
    assert scene.admin.list_share_group_offsets(scene.name) == {}
    tool(SHARE_GROUPS, "--delete --group NAME")
    assert "NAME" not in tool(SHARE_GROUPS, "--list")


def test_kafka_configs(tool: Tool) -> None:
    def describes(config: str, options: str) -> bool:
        lines = tool("ConfigCommand", f"--describe --entity-type groups {options}")
        return any(config in line.split() for line in lines)

    alter, limit = "--alter --entity-type groups --entity-name NAME", "share.delivery.count.limit"
    tool("ConfigCommand", f"{alter} --add-config {limit}=7")
    block_until(lambda: describes(f"{limit}=7", "--entity-name NAME"))
    assert describes(f"{limit}=7", "")
    with pytest.raises(ProgramError, match="InvalidConfigurationException"):
        tool("ConfigCommand", f"{alter} --add-config {limit}=1")
    tool("ConfigCommand", f"{alter} --delete-config {limit}")
    block_until(lambda: describes(f"{limit}=5", "--entity-name NAME --all"))
