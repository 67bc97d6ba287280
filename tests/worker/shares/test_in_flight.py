"""How many records of a share group a worker takes, and which of them it suspects or gives up."""

import pytest

from minikafka.worker.shares.in_flight import MAX_PROBE_RECORDS, SharesInFlight, ShareWork

from ...support.deliveries import delivered


def new_queue(slots: int, max_in_flight: int = 100) -> tuple[SharesInFlight, list[ShareWork]]:
    accepted: list[ShareWork] = []
    queue = SharesInFlight(slots, max_in_flight, accepted.append)
    queue.last_delivery = 5
    return queue, accepted


def test_it_wants_records_only_for_free_slots_and_within_its_memory():
    queue, _ = new_queue(3, max_in_flight=4)
    queue.admit([delivered(0), delivered(1), delivered(2)])
    assert queue.wanted() == 0
    first, second, third = queue.take(), queue.take(), queue.take()
    queue.retry(first, 60)
    queue.retry(second, 60)
    assert queue.wanted() == 1
    queue.done(third)
    assert queue.wanted() == 1
    queue.confirmed()
    assert queue.wanted() == 2


def test_in_an_outage_it_wants_one_more_record_when_all_were_tried_up_to_a_limit():
    queue, _ = new_queue(1)
    while queue.wanted(is_outage=True):
        queue.admit([delivered(queue.in_flight)])
        for _ in range(queue.in_flight):
            assert queue.wanted(is_outage=True) == 0
            probe = queue.take()
            probe.began_s = 1.0
            queue.postpone(probe)
    assert queue.in_flight == 1 + MAX_PROBE_RECORDS


@pytest.mark.parametrize("killer", range(4))
def test_of_the_records_that_a_crashing_worker_holds_only_the_cause_is_given_up(killer):
    left = [0, 1, 2, 3]
    for count in (3, 4):
        queue, _ = new_queue(4)
        assert queue.admit([delivered(offset, count) for offset in left]) == []
        while (work := queue.take()).record.offset != killer:
            assert (queue.take(), queue.wanted()) == (None, 0)
            queue.done(work)
            assert queue.take() is None
            queue.confirmed()
            left.remove(work.record.offset)
    queue, _ = new_queue(4)
    spent = queue.admit([*(delivered(offset, 5) for offset in left), delivered(9)])
    assert [work.record.offset for work in spent] == [killer]
    assert queue.take() is None
    queue.done(spent[0])
    queue.confirmed()
    assert queue.take().record.offset == 9


def test_a_suspect_in_backoff_holds_up_no_others():
    queue, _ = new_queue(2)
    queue.admit([delivered(0, 3)])
    queue.retry(work := queue.take(), 3600)
    queue.survived(work)
    assert queue.wanted() == 2


def test_a_running_record_that_comes_again_is_not_started_twice():
    queue, accepted = new_queue(2)
    queue.admit([delivered(0), delivered(1), delivered(2)])
    returning, gone = queue.take(), queue.take()
    queue.lose(queue.locked)
    again = delivered(0, 2)
    queue.admit([again, of_a_new_topic := delivered(1, topic_id=b"new")])
    queue.done(returning)
    queue.done(gone)
    assert [work.delivery for work in accepted] == [again.delivery]
    assert accepted[0].delivery.delivery_count == accepted[0].deliveries == 2
    assert (queue.take(), queue.take(), queue.in_flight) == (of_a_new_topic, None, 1)


def test_a_finished_record_that_comes_again_is_accepted_without_a_call():
    queue, accepted = new_queue(3)
    queue.admit([delivered(0), delivered(1), delivered(2)])
    late, failed, unconfirmed = queue.take(), queue.take(), queue.take()
    queue.done(unconfirmed)
    queue.not_accepted(unconfirmed)
    queue.lose([late, failed])
    queue.done_late(late)
    queue.done(failed)
    accepted.clear()
    again = [delivered(0, 5), delivered(1, 2), delivered(2, 2)]
    assert queue.admit(again) == []
    assert accepted == [again[0], again[2]]
    assert list(iter(queue.take, None)) == [again[1]]


def test_a_late_end_of_a_call_does_not_forget_the_last_delivery_of_its_record():
    queue, accepted = new_queue(2)
    queue.admit([delivered(0)])
    running = queue.take()
    [spent] = queue.admit([delivered(0, 5)])
    queue.done(running)
    [again] = queue.admit([delivered(0, 5)])
    assert (accepted, queue.owns(spent), queue.owns(again)) == ([], False, True)
