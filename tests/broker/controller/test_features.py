"""The first user, ACL or option of a group enters its storage format, if every node has it."""

import pytest

from minikafka.broker.controller.acls import create_acls
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.features import (
    ANNOUNCED_FEATURES,
    STORAGE_FORMAT,
    upgrade_format,
    with_needed_format,
)
from minikafka.broker.metadata.image import BrokerImage, Image
from minikafka.broker.metadata.records import AclCreated, FormatUpgraded, GroupConfigsChanged
from minikafka.protocol.acls import Acl
from minikafka.protocol.errors import ErrorCode

ACL = Acl("User:a", "read", "topic", "orders")


def image_with(*features: dict[str, int], storage_format: int = 1) -> Image:
    brokers = {each: BrokerImage(each, 0, features=it) for each, it in enumerate(features, 1)}
    return Image(format=storage_format, brokers=brokers)


def test_a_cluster_without_users_and_acls_stays_in_format_2() -> None:
    image = image_with(*[ANNOUNCED_FEATURES] * 3)
    assert upgrade_format(image, (1, 2, 3)).records == [FormatUpgraded(format=2)]
    assert with_needed_format(create_acls(image, []), image, 1, (1, 2, 3)).records == []


@pytest.mark.parametrize(
    ("image", "voters", "first"),
    [
        (image_with({}), (), [FormatUpgraded(format=3)]),
        (image_with(*[ANNOUNCED_FEATURES] * 2), (1, 2), [FormatUpgraded(format=3)]),
        (image_with({}, {}, storage_format=3), (1, 2), []),
        (image_with({}, {}, storage_format=4), (1, 2), []),
    ],
)
def test_only_the_first_record_raises_the_format(image, voters, first) -> None:
    result = with_needed_format(create_acls(image, [ACL]), image, 1, voters)
    assert result.records == [*first, AclCreated(**ACL._asdict())]


@pytest.mark.parametrize(
    ("features", "voters"), [([{}], (1,)), ([{STORAGE_FORMAT: 2}], (1, 2)), ([], (1, 2))]
)
def test_an_old_or_unknown_node_prevents_the_first_record(features, voters) -> None:
    image = image_with(ANNOUNCED_FEATURES, *features)
    result = with_needed_format(create_acls(image, [ACL]), image, 1, voters)
    assert (result.records, result.error_code) == ([], ErrorCode.UNSUPPORTED_VERSION)
    assert "node 2" in result.message


@pytest.mark.parametrize("before", [1, 2, 3])
def test_records_of_two_formats_enter_the_higher_one_if_all_nodes_have_it(before) -> None:
    records = [AclCreated(**ACL._asdict()), GroupConfigsChanged(group_id="g", changes={})]
    image = image_with({}, ANNOUNCED_FEATURES, storage_format=before)
    result = with_needed_format(CommandResult(records), image, 1, (1, 2))
    assert result.records == [FormatUpgraded(format=4), *records]
    image = image_with({}, {STORAGE_FORMAT: 3}, storage_format=before)
    result = with_needed_format(CommandResult(records), image, 1, (1, 2))
    assert (result.records, result.error_code) == ([], ErrorCode.UNSUPPORTED_VERSION)
