"""`minikafka acl` turns its options into ACLs, and runs the command in the log line of a denial."""

import json
import shlex
import subprocess
from collections.abc import Iterator

import pytest

from minikafka import Acl, AclFilter, sync
from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.client.delay.steps import PREFIX
from minikafka.hosting.shell_command import shell_command
from minikafka.protocol.acl_command import ACL_ADD, allow_options
from minikafka.protocol.acls import AclOperation, ResourceType
from minikafka.testing.broker import Broker

from ...support.commands import Command


@pytest.fixture(scope="module")
def with_authorizer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    options = (f"-cauthorizer.class.name={STANDARD_AUTHORIZER}", "-csuper.users=User:ANONYMOUS")
    with Broker(*options, data_dir=tmp_path_factory.mktemp("acls")) as node:
        yield node


@pytest.fixture
def acl(minikafka: Command, with_authorizer: Broker, monkeypatch: pytest.MonkeyPatch):
    """Return a function that runs `minikafka acl …`, and returns the ACLs that it shows."""
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", with_authorizer.bootstrap_servers)
    with sync.AdminClient(bootstrap_servers=with_authorizer.bootstrap_servers) as admin:
        admin.delete_acls([AclFilter()])

    def run(line: str) -> list[Acl]:
        outcome = minikafka("acl", *shlex.split(line), "-o", "json")
        assert outcome.status == 0, outcome.err
        return [Acl(**json.loads(each)) for each in outcome.out.splitlines()]

    return run


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "granted"),
    [
        (
            "--producer --topic t --transactional-id x",
            {"topic t": "create write", "transactional-id x": "write"},
        ),
        ("--consumer --topic t --group g", {"topic t": "read", "group g": "read"}),
        (
            "--producer --delayed --topic t",
            {
                "topic t": "create describe-configs write",
                f"topic {PREFIX}t": "create describe-configs write",
            },
        ),
        (
            "--worker --topic t --group g --dead-letter-topic d",
            {
                "topic t": "describe-configs read write",
                "group g": "read",
                f"topic {PREFIX}t": "delete describe-configs read write",
                f"group {PREFIX}t": "read",
                "topic d": "alter-configs create write",
            },
        ),
        ("--operation ALTER --operation all --cluster", {"cluster kafka-cluster": "all alter"}),
    ],
)
def test_delete_undoes_add(acl, options: str, granted: dict[str, str]) -> None:
    expected = sorted(
        Acl("User:a", operation, *resource.split())
        for resource, operations in granted.items()
        for operation in operations.split()
    )
    assert acl(f"add --user a {options}") == acl("list") == expected
    assert acl(f"delete --user User:a {options}") == expected
    assert acl("list") == []


@pytest.mark.slow
def test_list_shows_what_applies_and_delete_all_only_what_is_named(acl, minikafka) -> None:
    denied = acl("add --user '*' --deny --operation write --topic ord --prefix --host 10.0.0.0/8")
    assert denied == [Acl("User:*", "write", "topic", "ord", "prefixed", "deny", "10.0.0.0/8")]
    reading = acl("add --user a --user b --operation read --topic orders")
    assert acl("list --topic orders") == denied + reading
    assert acl("list --deny") == acl("list --prefix") == denied
    assert acl("delete --user a --all") == reading[:1]
    assert acl("delete --topic orders --all") == reading[1:]
    assert minikafka("acl", "delete", "--topic", "orders", "--all").status == 1


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("add --producer --topic t", "--user"),
        ("add --user a --topic t", "--operation"),
        ("add --user a --producer", "--topic"),
        ("add --user '' --producer --topic t", "''"),
        ("add --principal a --producer --topic t", "--user"),
        ("add --user a --consumer --topic t", "--group"),
        ("add --user a --producer --topic t --group g", "--group"),
        ("add --user a --producer --topic t --deny", "--deny"),
        ("add --user a --producer --topic 't*'", "--prefix"),
        ("add --user a --producer --topic '*' --prefix", "--prefix"),
        ("add --user a --producer --topic t --host localhost", "localhost"),
        ("add --user a --producer --topic t --dead-letter-topic d", "--worker"),
        ("add --user a --producer --topic t --share", "--worker"),
        ("add --user a --operation write --group g", "write"),
        ("delete --user a", "--all"),
        ("delete --all", "--user"),
        ("delete --all --deny", "--user"),
        ("delete --all --user a --producer", "--all"),
    ],
)
def test_options_that_do_not_fit_are_wrong_usage(minikafka: Command, line: str, named: str) -> None:
    outcome = minikafka("acl", *shlex.split(line))
    assert outcome.status == 2
    assert named in outcome.err


@pytest.mark.slow
@pytest.mark.parametrize(
    ("principal", "operation", "resource_type", "name"),
    [
        ("User:alice", "write", "topic", "orders"),
        ("User:CN=a b,O=it's", "read", "group", '$(echo x); `echo y` "z" \\ *'),
        ("User:User:a", "describe", "transactional-id", "--cluster"),
        ("Group:-a", "alter", "cluster", "kafka-cluster"),
    ],
)
def test_the_command_of_a_denial_allows_exactly_that(
    acl, principal, operation, resource_type, name
):
    options = allow_options(principal, AclOperation(operation), ResourceType(resource_type), name)
    line = shell_command(ACL_ADD, options=options)
    # The arguments, as a shell passes them.
    script = f"minikafka() {{ printf '%s\\n' \"$@\"; }}; {line}"
    arguments = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
    acl(shlex.join(arguments.stdout.splitlines()[1:]))
    assert acl("list") == [Acl(principal, operation, resource_type, name)]


@pytest.mark.parametrize(
    ("principal", "name"),
    [
        ("User:*", "g"),
        ("User:a", "*"),
        ("User:a", ""),
        ("User:a\n", "g"),
        ("User:a", "g" * 257),
        ("User:a", "g\u2019; ls"),
    ],
)
def test_there_is_no_command_that_would_allow_more_or_spoil_the_log(principal, name) -> None:
    assert allow_options(principal, AclOperation.READ, ResourceType.GROUP, name) is None
