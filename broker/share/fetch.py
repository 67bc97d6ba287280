"""The steps of a ShareFetch, from its acknowledgements to its response.

    find the session -> apply the acknowledgements -> wait for their write -> acquire -> respond
                                                                              ^     │
                                        records, room in the window, timeout  └ wait┘

The response has the partitions that the request names, and those of the session with records or an
error. Its batches are sent as they are stored, so they may have records that were not acquired.

**Fairness.** Waiting fetches get records in the order of their arrival. A partition that has given
records to a session is the last one that the next fetch of the session tries. A large response
ends with its time slice, so that other clients need not wait while many partitions are read.

Each partition confirms a fetch with a write of its own (see `partition.py`), and the same one tends
to finish first. So a fetch waits for the first partition of its session that has records, even if
others have records or errors sooner. It goes ahead only if that write is late, so that a failed
share coordinator does not stop the other partitions.

**Task queues.** In Kafka, an acknowledgement waits behind the fetch on its connection, so a member
that holds records has to poll with short fetches. For the group of a task queue, this broker goes
on reading the connection, and announces that with `accepts_while_waiting` in each response:

    a ShareAcknowledge that only accepts records    is applied and stored while the fetch waits
    any other request of the session                ends the wait first

So the fetch cannot acquire a record that its member has just released, and an empty
ShareAcknowledge interrupts it. The responses keep the order of the requests.
"""

from ...protocol.api.share_fetch import (
    CLOSE_EPOCH,
    RECORD_LIMIT,
    ShareFetchRequest,
    ShareFetchResponse,
    ShareFetchResponseAcquiredRecords,
    ShareFetchResponseNodeEndpoint,
    ShareFetchResponsePartition,
    ShareFetchResponseTopic,
)
from ...protocol.errors import ErrorCode
from ..log.files import CorruptLog, StorageError
from ..runtime.time_slice import TimeSlice
from .leader import ShareLeader
from .partition import OVERTIME_MS, Delivery, SharePartition, Wanted
from .request import Client, Request, ShareRequest
from .sessions import ShareSession
from .state import SharePartitionKey

SLOW_FETCH_MS = 25_000
"""How long a whole fetch may last if that is slow; shorter than the request timeout of clients."""
_TEMPORARY = (ErrorCode.REQUEST_TIMED_OUT, ErrorCode.INVALID_RECORD_STATE)
"""Errors of the share coordinator that clients do not expect from a fetch."""


class ShareFetch(ShareRequest):
    """A share fetch that is being handled or waits."""

    def __init__(
        self, client: Client, request: ShareFetchRequest, session: ShareSession, leader: ShareLeader
    ) -> None:
        super().__init__(client, session, leader)
        self._request = request
        self._partitions: dict[SharePartitionKey, ShareFetchResponsePartition] = {}
        self._shares: dict[SharePartitionKey, SharePartition] = {}
        """The share partitions that the fetch has tried, and waits for."""
        self._claims = {
            self._key(each.topic_id, each.partition_index): sorted(set(each.offsets))
            for each in request.claims
        }
        """If there are any, the fetch acquires no other records."""
        has_room = request.max_records > 0 and request.max_bytes > 0
        self._may_acquire = has_room and request.share_session_epoch != CLOSE_EPOCH
        self._is_due = request.max_wait_ms <= 0
        """Whether the fetch may no longer wait for records."""
        self._began_ms = leader.replicas.now_ms()
        self._is_waiting = False
        self._has_news = False
        self._is_pending = False
        """Whether a partition still waits for the share coordinator."""
        session.interrupt = self._interrupt
        for topic in request.topics:
            for each in topic.partitions:
                key = self._key(topic.topic_id, each.partition_index)
                session.partitions.setdefault(key, self._ticket)
                self._entry(key)
        for forgotten in request.forgotten_topics_data:
            for index in forgotten.partitions:
                session.partitions.pop(self._key(forgotten.topic_id, index), None)

    def start(self, request: Request) -> None:
        """Let the writes that confirm this fetch run beside those of its acknowledgements."""
        super().start(request)
        if self._unconfirmed and self._may_acquire:
            for share in filter(None, map(self._leader.find, self._session.partitions)):
                if not share.partition.is_alone and self._has_records(share):
                    share.is_confirmed(self._ticket)

    def _entry(self, key: SharePartitionKey) -> ShareFetchResponsePartition:
        """Return the response's entry for a partition, and add it if necessary."""
        if key not in self._partitions:
            self._partitions[key] = ShareFetchResponsePartition(
                partition_index=key.partition,
                error_code=0,
                acknowledge_error_code=0,
                records=b"",
                acquired_records=[],
            )
        return self._partitions[key]

    def _acknowledged(self) -> None:
        for key, result in self._results.items():
            entry = self._entry(key)
            entry.acknowledge_error_code, entry.acknowledge_error_message = result
            self._has_news |= bool(result.error_code)
        self._try()
        if not self._is_over:
            self._is_waiting = True
            wait_ms = min(self._request.max_wait_ms, self._client.max_wait_ms)
            self._set_timeout(self._overtime_ms() if self._is_due else wait_ms)
            if self._session.accepts_while_waiting:
                self._client.unblock()

    def finish(self) -> None:
        """Continue after a timeout: of the acknowledgements, of `max_wait_ms`, or the overtime."""
        if not self._is_waiting:
            super().finish()
        elif self._is_due:
            self._interrupt()
        else:
            self._is_due = True
            self._try()
            if not self._is_over:
                self._set_timeout(self._overtime_ms())

    def _overtime_ms(self) -> int:
        # A fetch may wait for the current write, and then for its own. The next fetch would need
        # another one, so with slow writes none would ever get a record.
        now_ms = self._leader.replicas.now_ms()
        left_ms = self._began_ms + SLOW_FETCH_MS - now_ms
        limits_ms = [each.patience.limit_ms(left_ms, now_ms) for each in self._shares.values()]
        return max([OVERTIME_MS, *limits_ms])

    def _interrupt(self) -> None:
        """Acquire nothing any more, and stop waiting for records."""
        self._may_acquire = False
        if self._is_waiting and not self._is_over:
            self._try()

    def _try(self) -> None:
        """Acquire what is available, and respond unless the fetch has to wait."""
        try:
            if self._may_acquire and not self._client.is_lost:
                if (ready := self._find_ready()) is None:
                    return
                self._acquire(ready)
                if not self._has_news and (self._is_pending or not self._is_due):
                    return
            self._respond(self._response(), ShareFetchResponseNodeEndpoint)
        except Exception as error:  # noqa: BLE001 - the caller may have other fetches to wake
            self.fail(error)

    def _find_ready(self) -> list[SharePartition] | None:
        """Return the partitions that can deliver; None if the one whose turn it is cannot yet."""
        ready, awaits_turn, self._is_pending = list[SharePartition](), False, False
        self._leader.replicas.lease.check()
        for key, added_ticket in self._session.partitions.items():
            share = self._open(key)
            if isinstance(share, ErrorCode):
                self._refuse(key, share)
                continue
            has_records = self._has_records(share)
            may_be_deposed = has_records and not share.partition.is_alone
            is_confirmed = share.is_confirmed(self._ticket if may_be_deposed else added_ticket)
            share.waiting[self._try] = not is_confirmed
            self._is_pending |= not is_confirmed
            if has_records and is_confirmed:
                ready.append(share)
            elif may_be_deposed and not ready and not share.is_late:
                awaits_turn = True
        return None if awaits_turn else ready

    def _has_records(self, share: SharePartition) -> bool:
        if self._claims:
            return bool(share.claimable(self._claims.get(share.key, ())))
        return share.offer(1) is not None

    def _acquire(self, ready: list[SharePartition]) -> None:
        """Acquire records of these partitions, unless the fetch has to wait for more."""
        request = self._request
        max_bytes = min(request.max_bytes, self._client.max_bytes)
        if ready and (
            self._is_due or self._has_min_bytes(ready, min(request.min_bytes, max_bytes))
        ):
            is_record_limit = request.share_acquire_mode == RECORD_LIMIT
            member_id = self._session.member_id
            self._take(
                ready, Wanted(member_id, request.max_records, max_bytes, is_record_limit, True)
            )

    def _open(self, key: SharePartitionKey) -> SharePartition | ErrorCode:
        """Return a share partition, or why it is not served here or has failed to load."""
        partition = self._client.find(key)
        if isinstance(partition, ErrorCode):
            return partition
        share = self._shares.get(key)
        if share is not None and share.error is not None:
            if share.window is None and share.error not in _TEMPORARY:
                return share.error
            share.waiting.pop(self._try, None)  # The stored state may be fine: load it again.
        share = self._shares[key] = self._leader.open(key, partition)
        return share

    def _has_min_bytes(self, ready: list[SharePartition], min_bytes: int) -> bool:
        if min_bytes <= 1:
            return True
        max_records = self._request.max_records
        try:
            return sum(each.available_bytes(max_records, min_bytes) for each in ready) >= min_bytes
        except CorruptLog, StorageError:
            return True  # `_take` reports it.

    def _take(self, ready: list[SharePartition], wanted: Wanted) -> None:
        time_slice, read_bytes = TimeSlice(self._leader.clock), 0
        for share in ready:
            try:
                claimed = self._claims.get(share.key)
                delivery = share.claim(wanted, claimed) if claimed else share.acquire(wanted)
            except (CorruptLog, StorageError) as error:
                self._refuse(share.key, self._client.unreadable(share, error))
                self._end_turn(share.key)
                continue
            if delivery is None:
                continue
            self._add(share.key, delivery)
            max_records = wanted.max_records - sum(map(len, delivery.acquired))
            max_bytes = wanted.max_bytes - len(delivery.records)
            if delivery.is_throttled or max_records <= 0 or max_bytes <= 0:
                return
            read_bytes += len(delivery.records)
            may_end = not self._claims and read_bytes >= self._request.min_bytes
            if may_end and time_slice.ends_response(read_bytes, len(self._session.partitions)):
                return
            wanted = wanted._replace(max_records=max_records, max_bytes=max_bytes, is_first=False)

    def _add(self, key: SharePartitionKey, delivery: Delivery) -> None:
        self._has_news = True
        self._end_turn(key)
        entry = self._entry(key)
        entry.error_code = 0  # An earlier attempt may have refused the partition.
        entry.records = delivery.records  # pyright: ignore[reportAttributeAccessIssue]
        entry.acquired_records = [
            ShareFetchResponseAcquiredRecords(
                first_offset=run.first_offset,
                last_offset=run.end_offset - 1,
                delivery_count=run.status.delivery_count,
            )
            for run in delivery.acquired
        ]

    def _end_turn(self, key: SharePartitionKey) -> None:
        self._session.partitions[key] = self._session.partitions.pop(key)

    def _refuse(self, key: SharePartitionKey, error_code: ErrorCode) -> None:
        self._has_news = True
        self._entry(key).error_code = error_code

    def _response(self) -> ShareFetchResponse:
        topics: dict[bytes, list[ShareFetchResponsePartition]] = {}
        for key, entry in self._partitions.items():
            topics.setdefault(key.topic_id, []).append(entry)
        responses = [
            ShareFetchResponseTopic(topic_id=topic_id, partitions=partitions)
            for topic_id, partitions in topics.items()
        ]
        return ShareFetchResponse(
            error_code=0,
            acquisition_lock_timeout_ms=0,
            responses=responses,
            accepts_while_waiting=self._session.accepts_while_waiting,
        )

    def _end(self) -> None:
        super()._end()
        if self._session.interrupt == self._interrupt:
            self._session.interrupt = None
        for share in self._shares.values():
            share.waiting.pop(self._try, None)
