"""The authorizer decides like a naive reading of Kafka's rules, also after ACLs are removed."""

from itertools import product
from random import Random

import pytest

from minikafka.broker.config.broker import STANDARD_AUTHORIZER, BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.metadata.acl_table import AclTable
from minikafka.broker.requests.authorizer import Authorizer, configured_authorizer
from minikafka.protocol.acls import Acl, AclOperation, AclPermission, PatternType, ResourceType

READ, WRITE, DESCRIBE = AclOperation.READ, AclOperation.WRITE, AclOperation.DESCRIBE
TOPIC = ResourceType.TOPIC
PRINCIPALS = ("User:a", "User:b", "User:root")
HOSTS = {"10.0.0.1": ("*", "10.0.0.1", "10.0.0.0/24"), "10.0.1.1": ("*",)}
"""The address of each client, and the hosts of ACLs that match it."""
ACL_NAMES = ("*", "a", "ab", "abc", "b")
NAMES = (*ACL_NAMES, *(f"{each}x" for each in ACL_NAMES), "other")
OPERATIONS = ("read", "write", "delete", "alter", "describe", "describe-configs", "alter-configs")
IMPLIED_BY = {"describe": OPERATIONS[:4], "describe-configs": ("alter-configs",)}


def authorizer_of(*acls: Acl) -> Authorizer:
    table = AclTable()
    for acl in acls:
        table.add(acl)
    return Authorizer(table)


def model_allows(acls, is_open, principal, host, operation, name) -> bool:
    if principal == "User:root":
        return True
    applying = [
        each
        for each in acls
        if each.resource_type == "topic"
        and (
            name.startswith(each.resource_name)
            if each.pattern_type == "prefixed"
            else each.resource_name in (name, "*")
        )
    ]
    if not applying:
        return is_open
    own = {
        (each.permission, each.operation)
        for each in applying
        if each.principal in (principal, "User:*") and each.host in HOSTS[host]
    }
    if own & {("deny", operation), ("deny", "all")}:
        return False
    return any(
        ("allow", each) in own for each in (operation, "all", *IMPLIED_BY.get(operation, ()))
    )


def random_acl(random: Random) -> Acl:
    return Acl(
        random.choice(("User:a", "User:a", "User:*", "User:root")),
        AclOperation(random.choice(("all", "all", *OPERATIONS))),
        ResourceType(random.choice(("topic", "topic", "topic", "group"))),
        random.choice(ACL_NAMES),
        random.choice((PatternType.LITERAL, PatternType.PREFIXED)),
        AclPermission(random.choice(("allow", "allow", "deny"))),
        random.choice(("*", "*", "10.0.0.1", "10.0.0.0/24", "10.9.9.9")),
    )


@pytest.mark.parametrize("seed", range(12))
def test_decisions_are_those_of_the_model(seed: int) -> None:
    random, is_open, table, acls = Random(seed), bool(seed % 2), AclTable(), list[Acl]()
    authorizer = Authorizer(table, ["User:root"], allows_without_acls=is_open)
    for step in range(40):
        version = authorizer.version
        if acls and random.random() < step / 50:
            table.remove(acls.pop(random.randrange(len(acls))))
        elif (acl := random_acl(random)) not in acls:
            table.add(acl)
            acls.append(acl)
        else:
            continue
        assert authorizer.version != version
        assert sorted(table) == sorted(acls)
        for client in product(PRINCIPALS, HOSTS):
            operation = AclOperation(random.choice(OPERATIONS))
            expected = [model_allows(acls, is_open, *client, operation, name) for name in NAMES]
            assert [
                authorizer.allows(*client, operation, TOPIC, each) for each in NAMES
            ] == expected
            assert authorizer.allows_any(*client, operation, TOPIC) == any(expected)


def test_authorized_operations_are_a_bit_field_of_those_that_the_resource_has() -> None:
    authorizer = authorizer_of(
        Acl("User:a", READ, TOPIC, "t"), Acl("User:a", AclOperation.ALL, ResourceType.GROUP, "g")
    )
    assert authorizer.authorized_operations("User:a", "::1", TOPIC, "t") == 1 << 3 | 1 << 8
    of_group = authorizer.authorized_operations("User:a", "::1", ResourceType.GROUP, "g")
    assert of_group == sum(1 << each for each in (3, 6, 8, 10, 11))


@pytest.mark.parametrize(
    ("acl_host", "host", "matches"),
    [
        ("0:0:0:0:0:0:0:1", "::1", True),
        ("2001:db8::/32", "2001:db8::7", True),
        ("10.0.0.0/8", "::ffff:10.1.2.3", True),
        ("10.0.0.0/8", "11.0.0.1", False),
        ("::/0", "10.0.0.1", False),
        ("localhost", "127.0.0.1", False),
        ("10.0.0.0/8", "", False),
    ],
)
def test_hosts_are_compared_as_addresses(acl_host: str, host: str, matches: bool) -> None:
    authorizer = authorizer_of(Acl("User:a", READ, TOPIC, "t", host=acl_host))
    assert authorizer.allows("User:a", host, READ, TOPIC, "t") is matches


def test_a_decision_reads_only_the_acls_of_its_resource() -> None:
    table = AclTable()
    for number in range(10_000):
        table.add(Acl("User:a", WRITE, TOPIC, f"team-{number}.", PatternType.PREFIXED))
    names = [f"team-{number}.orders" for number in range(5000, 15_000)]
    assert sum(len(table.of_resource(TOPIC, each)) for each in names) == 5000
    authorizer = Authorizer(table)
    assert sum(authorizer.allows("User:a", "::1", DESCRIBE, TOPIC, each) for each in names) == 5000


def test_the_options_of_a_node_turn_the_authorizer_on() -> None:
    assert configured_authorizer(BrokerConfig(), AclTable()) is None
    texts = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:CN=a,O=b; User:c;"}
    closed = configured_authorizer(BrokerConfig.parse(texts), AclTable())
    principals = ("User:CN=a,O=b", "User:c", "User:d", "")
    allowed = [closed.allows(each, "::1", READ, TOPIC, "t") for each in principals]
    assert allowed == [True, True, False, False]
    config = BrokerConfig.parse(texts | {"allow.everyone.if.no.acl.found": "true"})
    assert configured_authorizer(config, AclTable()).allows("User:d", "::1", READ, TOPIC, "t")


@pytest.mark.parametrize("texts", [{"authorizer.class.name": "os"}, {"super.users": "User:a;b"}])
def test_other_authorizers_and_names_without_a_type_are_refused(texts: dict[str, str]) -> None:
    with pytest.raises(ConfigError, match=next(iter(texts))):
        BrokerConfig.parse(texts)
