"""The defaults of the consumers, and `consume` beside an open transaction, with Apache Kafka."""

import pytest

from minikafka import sync
from minikafka.client.consume import ends as end_rules

from ..client import test_safe_defaults as ours
from ..support.commands import minikafka as minikafka

orders = ours.orders
test_last_record = ours.test_the_records_before_the_last_one_are_committed
test_some_records = ours.test_a_commit_of_some_records_acknowledges_only_these
test_empty_poll = ours.test_a_poll_without_records_acknowledges_by_kafkas_rule
test_earliest = ours.test_a_group_reads_old_records_and_added_partitions
test_read_committed = ours.test_a_consumer_gets_only_committed_records


@pytest.fixture(scope="module")
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers


@pytest.mark.long
@pytest.mark.parametrize("ends", [ours.INTERRUPTED_ENDS, ["commit"]], ids=["interrupted", "clean"])
def test_no_end_of_a_program_skips_a_record(orders, ends, caplog):
    ours.test_no_end_of_a_program_skips_a_record(orders, True, ends, 3, caplog)


def test_exit_at_end_names_an_open_transaction(orders, servers, minikafka, monkeypatch):
    monkeypatch.setattr(end_rules, "TRANSACTION_WAIT_MS", 200)
    orders.write(1)
    producer = sync.Producer(bootstrap_servers=servers, transactional_id=orders.name)
    with producer, producer.transaction():
        producer.send_and_wait(orders.name, b"open", partition=0)
        status, out, err = minikafka("consume", orders.name, "--exit-at-end", "-b", servers)
    assert (status, out) == (1, "0\n")
    assert f"transaction {orders.name!r} is still open" in err
