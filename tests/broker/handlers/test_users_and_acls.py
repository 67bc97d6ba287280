"""Users and ACLs on real nodes: Kafka's checks, forwarding, and that secrets stay secret."""

import logging
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from minikafka import AclFilter, AdminClient
from minikafka.broker.controller import acls
from minikafka.broker.raft.metadata_log import METADATA_DIRECTORY
from minikafka.cli import main
from minikafka.hosting.addresses import format_address
from minikafka.protocol.acls import filter_fields
from minikafka.protocol.api.alter_user_scram_credentials import (
    ScramCredentialDeletion,
)
from minikafka.protocol.api.create_acls import CreateAclsRequest
from minikafka.protocol.api.delete_acls import DeleteAclsRequest, DeleteAclsRequestFilter
from minikafka.protocol.api.describe_acls import DescribeAclsRequest
from minikafka.protocol.api.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
)
from minikafka.protocol.control import ReadEvents
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.scram import credential_of, salt_password

from ...support.acl_requests import READ, WITH_ACLS, altering, creating, upsertion
from ...support.parts import parts_of
from ..clusters import Cluster
from ..in_process import ServedNode, serving
from ..network.peer import Peer

EVERY_ACL = filter_fields(AclFilter())


CHECKED = altering(
    ScramCredentialDeletion(name="missing", mechanism=1),
    upsertion(""),
    upsertion("few", iterations=4095),
    upsertion("many", iterations=16_385),
    upsertion("unknown", mechanism=0),
    upsertion("twice", mechanism=1),
    upsertion("twice", mechanism=2),
    upsertion("valid", iterations=16_384),
)
CHECKED_CODES = {
    "missing": ErrorCode.RESOURCE_NOT_FOUND,
    "": ErrorCode.UNACCEPTABLE_CREDENTIAL,
    "few": ErrorCode.UNACCEPTABLE_CREDENTIAL,
    "many": ErrorCode.UNACCEPTABLE_CREDENTIAL,
    "unknown": ErrorCode.UNSUPPORTED_SASL_MECHANISM,
    "twice": ErrorCode.DUPLICATE_RESOURCE,
    "valid": ErrorCode.NONE,
}


async def test_each_user_is_checked_and_only_a_valid_one_raises_the_format(
    node: ServedNode,
) -> None:
    image = parts_of(node.node).controller.image
    await node.call(altering(upsertion("")))
    assert image.format == 1
    answer = await node.call(CHECKED)
    assert {each.user: each.error_code for each in answer.results} == CHECKED_CODES
    assert (image.format, [*image.users]) == (3, ["valid"])


async def test_unknown_is_refused_in_acls_and_filters(tmp_path: Path) -> None:
    async with serving(tmp_path, **WITH_ACLS) as node:
        (valid,) = creating(READ).creations
        created = await node.call(CreateAclsRequest(creations=[replace(valid, operation=1), valid]))
        assert [each.error_code for each in created.results] == [ErrorCode.INVALID_REQUEST, 0]
        for name in ("resource_type_filter", "pattern_type_filter", "operation", "permission_type"):
            described = await node.call(DescribeAclsRequest(**EVERY_ACL | {name: 0}))
            filters = [DeleteAclsRequestFilter(**EVERY_ACL | {name: 0})]
            (deleted,) = (await node.call(DeleteAclsRequest(filters=filters))).filter_results
            assert described.error_code == deleted.error_code == ErrorCode.INVALID_REQUEST
        assert [*parts_of(node.node).controller.image.acls] == [READ]


async def test_a_request_changes_a_limited_number_of_acls(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(acls, "MAX_ACLS_PER_REQUEST", 2)
    three = [READ._replace(resource_name=each) for each in "abc"]
    async with serving(tmp_path, **WITH_ACLS) as node:
        refused = await node.call(creating(*three))
        assert {each.error_code for each in refused.results} == {ErrorCode.POLICY_VIOLATION}
        await node.call(creating(*three[:2]))
        await node.call(creating(*three))
        deleted = await node.call(DeleteAclsRequest(filters=[DeleteAclsRequestFilter(**EVERY_ACL)]))
        assert deleted.filter_results[0].error_code == ErrorCode.INVALID_REQUEST
        assert sorted(parts_of(node.node).controller.image.acls) == three


async def test_any_broker_changes_users_and_acls_and_then_knows_them(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("the secret of this cluster")
    cluster = Cluster(tmp_path, **WITH_ACLS, cluster_secret_file=str(tmp_path / "secret"))
    await cluster.start(1, 2, 3)
    try:
        leader = await cluster.leader()
        other = next(number for number, each in cluster.nodes.items() if each is not leader)
        await cluster.call(other, altering(upsertion("alice")))
        users = await cluster.call(other, DescribeUserScramCredentialsRequest(users=None))
        assert [each.user for each in users.results] == ["alice"]
        await cluster.call(other, creating(READ))
        assert len((await cluster.call(other, DescribeAclsRequest(**EVERY_ACL))).resources) == 1
        await cluster.call(other, DeleteAclsRequest(filters=[DeleteAclsRequestFilter(**EVERY_ACL)]))
        assert (await cluster.call(other, DescribeAclsRequest(**EVERY_ACL))).resources == []
    finally:
        await cluster.stop()


@pytest.mark.posix
async def test_credentials_and_acls_stay_in_private_files(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, capfd: pytest.CaptureFixture[str]
) -> None:
    caplog.set_level(logging.DEBUG)
    data_dir = tmp_path / "node"
    async with (
        serving(data_dir, **WITH_ACLS) as node,
        AdminClient(bootstrap_servers=format_address(*node.address)) as admin,
    ):
        controller, records = parts_of(node.node).controller, []
        controller.listeners.append(lambda record, _: records.append(record))
        await admin.set_user("alice", "pässword", mechanisms=["SCRAM-SHA-512"])
        await admin.create_acls([READ])
        peer = await Peer.connect(node)
        events = (await peer.ask(ReadEvents())).events
        await peer.close()
    stored = controller.image.users["alice"]["SCRAM-SHA-512"]
    salted = salt_password("SCRAM-SHA-512", "pässword", stored.salt, 4096)
    expected = credential_of("SCRAM-SHA-512", salted, stored.salt, 4096)
    assert (stored.stored_key, stored.server_key) == (expected.stored_key, expected.server_key)

    last = [each.record for each in events[-2:]]
    assert last == [{"type": "UserCredentialChanged"}, {"type": "AclCreated"}]
    assert not [each for each in ("alice", "salaries") if each in caplog.text + repr(records)]
    assert repr(stored.stored_key) not in repr(controller.image)
    assert "secret" not in repr(altering(upsertion("alice")))

    log = data_dir / METADATA_DIRECTORY / f"{0:020d}.log"
    modes = [stat.S_IMODE(each.stat().st_mode) for each in (data_dir, log.parent, log)]
    assert modes == [0o700, 0o700, 0o600]
    (tmp_path / log.name).write_bytes(log.read_bytes())
    for path in (log, tmp_path / log.name):
        assert main.run(["log", "dump", "--records", "-o", "json", str(path)]) == 0
        (line,) = (each for each in capfd.readouterr().out.splitlines() if "stored_key" in each)
        assert line.count('"hidden"') == 3
