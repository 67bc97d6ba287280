"""The first user, ACL or option of a group enters its storage format."""

import pytest

from minikafka.broker.controller.acls import create_acls
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.features import (
    ANNOUNCED_FEATURES,
    upgrade_format,
    with_needed_format,
)
from minikafka.broker.metadata.image import BrokerImage, Image
from minikafka.broker.metadata.records import AclCreated, FormatUpgraded, GroupConfigsChanged
from minikafka.protocol.acls import Acl

ACL = Acl("User:a", "read", "topic", "orders")


def test_a_cluster_without_users_and_acls_stays_in_format_2() -> None:
    brokers = {each: BrokerImage(each, 0, features=ANNOUNCED_FEATURES) for each in (1, 2, 3)}
    image = Image(brokers=brokers)
    assert upgrade_format(image, (1, 2, 3)).records == [FormatUpgraded(format=2)]
    assert with_needed_format(create_acls(image, []), image).records == []


@pytest.mark.parametrize(("before", "first"), [(1, [FormatUpgraded(format=3)]), (3, []), (4, [])])
def test_only_the_first_record_raises_the_format(before, first) -> None:
    image = Image(format=before)
    result = with_needed_format(create_acls(image, [ACL]), image)
    assert result.records == [*first, AclCreated(**ACL._asdict())]


@pytest.mark.parametrize("before", [1, 2, 3])
def test_records_of_two_formats_enter_the_higher_one(before) -> None:
    records = [AclCreated(**ACL._asdict()), GroupConfigsChanged(group_id="g", changes={})]
    result = with_needed_format(CommandResult(records), Image(format=before))
    assert result.records == [FormatUpgraded(format=4), *records]
