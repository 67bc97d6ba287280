"""The counts of the page Flow follow from the ids of records."""

from minikafka.ui.flow.ledger import Ledger, Offsets


def ledger_with(records: int) -> Ledger:
    """Return the ledger of one partition, where each record's offset is its id."""
    ledger = Ledger(1)
    for number in range(records):
        ledger.note_sending(number, 0)
        ledger.note_acknowledged(number, number)
    return ledger


def do(ledger: Ledger, *numbers: int) -> None:
    for number in numbers:
        ledger.note_done(number, 0, number)


def counts(ledger: Ledger) -> tuple[int, int, int, int]:
    return ledger.sent, ledger.done, ledger.twice, ledger.lost


def test_uncommitted_work_waits_again_when_its_member_has_gone():
    ledger = ledger_with(5)
    do(ledger, 0, 1, 2)
    ledger.note_committed([1])
    assert (ledger.partitions, ledger.waiting) == ([Offsets(5, 3, 1)], 2)
    ledger.note_committed([1], unassigned=[0])
    assert ledger.waiting == 4
    do(ledger, 1, 2, 1, 2, 3)  # After two crashes, it is still two records.
    assert counts(ledger) == (5, 4, 2, 0)


def test_a_record_is_lost_while_it_is_committed_but_not_done():
    ledger = ledger_with(4)
    do(ledger, 0)
    ledger.note_committed([3])
    assert counts(ledger) == (4, 1, 0, 2)
    do(ledger, 1)
    ledger.note_committed([3])
    assert counts(ledger) == (4, 2, 0, 1)


def test_a_record_can_be_done_and_committed_before_it_is_acknowledged():
    ledger = Ledger(1)
    ledger.note_sending(0, 0)
    do(ledger, 0)
    ledger.note_committed([1])
    assert (counts(ledger), ledger.waiting) == ((0, 1, 0, 0), 0)
    ledger.note_acknowledged(0, 0)
    ledger.note_committed([1])
    assert counts(ledger) == (1, 1, 0, 0)


def test_committed_records_are_forgotten_but_count_if_they_are_done_again():
    ledger = ledger_with(3)
    do(ledger, 0, 1, 2)
    ledger.note_committed([3])
    assert not ledger._records
    do(ledger, 0)
    ledger.note_done(None, 0, 3)  # A record of another producer.
    assert counts(ledger) == (3, 3, 1, 0)
