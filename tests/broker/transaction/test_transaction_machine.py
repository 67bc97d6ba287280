"""Random events for one transactional id: an acknowledged outcome is the outcome.

Two producers compete for the id. Their responses get lost, writes to the log are slow or fail,
transactions time out, and the coordinator restarts from the log. `make sequences` tries more
examples.
"""

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from minikafka.broker.transaction.records import (
    decode_transaction,
    encode_key,
    encode_transaction,
)
from minikafka.broker.transaction.transaction import (
    LAST_EPOCH,
    State,
    TransactionMetadata,
    TransactionStateMachine,
)
from minikafka.protocol.errors import ErrorCode

from ...support import effort

NAME = "payments"
TIMEOUT_MS = 100
PARTITION = ("orders", 0)
FATAL = (
    ErrorCode.PRODUCER_FENCED,
    ErrorCode.INVALID_PRODUCER_ID_MAPPING,
    ErrorCode.INVALID_TXN_STATE,
)
"""After these errors, a producer must start again."""
FIRST_EPOCH = LAST_EPOCH - 6
"""The epochs are soon exhausted."""
names = st.sampled_from("AB")
writes = st.sampled_from(("done",) * 6 + ("slow", "failed"))
"""What becomes of a write to the log. If it is done, all markers are written at once, too."""
lost = st.sampled_from((False, False, False, True))
"""Whether the response gets lost."""
NEXT = {
    State.EMPTY: {State.EMPTY, State.ONGOING, State.PREPARE_ABORT},
    State.ONGOING: {State.ONGOING, State.PREPARE_COMMIT, State.PREPARE_ABORT},
    State.PREPARE_COMMIT: {State.COMPLETE_COMMIT},
    State.PREPARE_ABORT: {State.COMPLETE_ABORT},
    State.COMPLETE_COMMIT: {State.EMPTY, State.ONGOING, State.PREPARE_ABORT},
    State.COMPLETE_ABORT: {State.EMPTY, State.ONGOING, State.PREPARE_ABORT},
}
"""The states that may follow each state in the log."""


class Producer:
    """A producer's knowledge of its id, its epoch and its transaction."""

    def __init__(self, version):
        self.version = version
        self.identity = None
        self.transaction = None
        """The number of its open transaction; None if it has none."""


class TransactionMachine(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.now_ms = 0
        self.last_id = 7
        self.log = [TransactionMetadata(NAME, self.last_id, FIRST_EPOCH, TIMEOUT_MS, 0)]
        self.machine = TransactionStateMachine(NAME)
        self.machine.saved = self.log[0]  # After a load, it would not use up the epochs.
        self.answer = None
        """Called with the result of the write in progress."""
        self.transactions = 0
        self.outcomes = {}
        """Whether each transaction was committed, by number."""
        self.producers = {"A": Producer(version=2), "B": Producer(version=0)}

    def new_id(self):
        self.last_id += 1
        return self.last_id

    def perform(self, step, write, answer):
        """Change the machine, with a new producer id if needed; `answer` gets the result."""
        result = step(None)
        if result is None:
            result = step(self.new_id())
        if isinstance(result, TransactionMetadata):
            self.answer = answer
            if write != "slow":
                self.written(is_failed=write == "failed")
                self.complete()
        else:
            answer(result)

    def append(self, transaction):
        """Write a state to the log."""
        before = self.log[-1]
        assert transaction.state in NEXT[before.state]
        if transaction.producer_id == before.producer_id:
            assert transaction.epoch >= before.epoch
        if transaction.state is State.ONGOING and before.state is not State.ONGOING:
            self.transactions += 1
        if transaction.is_ending and before.state is State.ONGOING:
            self.outcomes[self.transactions] = transaction.is_commit
        self.log.append(transaction)

    @rule(name=names, steps=st.lists(st.tuples(writes, lost, st.booleans()), min_size=1))
    def proceed(self, name, steps):
        """Let a producer take its next steps; without a response, it takes the same one again."""
        producer = self.producers[name]
        for write, is_lost, is_commit in steps:
            if write == "done":  # An earlier write that was slow is also done.
                self.written(is_failed=False)
                self.complete()
            if producer.identity is None:
                self.initialize(producer, write, is_lost)
            elif producer.transaction is None:
                self.add(producer, write, is_lost)
            else:
                self.end(producer, write, is_lost, is_commit)

    @rule(name=names, write=writes, is_lost=lost)
    def continue_after_error(self, name, write, is_lost):
        producer = self.producers[name]
        if producer.identity is not None:
            self.initialize(producer, write, is_lost)

    @rule(name=names)
    def start_again(self, name):
        """Restart the process of a producer."""
        self.producers[name] = Producer(self.producers[name].version)

    def initialize(self, producer, write, is_lost):
        expected = producer.identity

        def answer(error):
            if not error and not is_lost and not self.log[-1].is_ending:
                producer.identity, producer.transaction = self.log[-1].producer, None
                assert producer.identity.epoch <= LAST_EPOCH
            elif error in FATAL:
                producer.identity = producer.transaction = None

        self.perform(
            lambda new_id: self.machine.initialize(expected, TIMEOUT_MS, self.now_ms, new_id),
            write,
            answer,
        )

    def add(self, producer, write, is_lost):
        def answer(error):
            if not error and not is_lost:
                producer.transaction = self.transactions
            elif error in FATAL:
                producer.identity = None

        self.perform(
            lambda _: self.machine.add_partitions(producer.identity, [PARTITION], self.now_ms),
            write,
            answer,
        )

    def end(self, producer, write, is_lost, is_commit):
        def answer(error):
            if not error and not is_lost:
                assert self.outcomes[producer.transaction] == is_commit
                producer.transaction = None
                if producer.version == 2:
                    producer.identity = self.log[-1].next_producer
            elif error in FATAL:
                producer.identity = producer.transaction = None

        self.perform(
            lambda new_id: self.machine.end(
                producer.identity, producer.version, self.now_ms, new_id, is_commit=is_commit
            ),
            write,
            answer,
        )

    @rule(is_failed=st.booleans())
    def written(self, is_failed):
        """Finish the write in progress."""
        if self.machine.writing is None:
            return
        error = ErrorCode.COORDINATOR_NOT_AVAILABLE if is_failed else ErrorCode.NONE
        if not is_failed:
            self.append(self.machine.writing)
        self.machine.written(error)
        answer, self.answer = self.answer, None
        if answer is not None:
            answer(error)

    @rule()
    def complete(self):
        """All partitions have their markers."""
        transaction = self.machine.complete(self.now_ms)
        if transaction is not None:
            self.append(transaction)

    @rule(ms=st.integers(1, 2 * TIMEOUT_MS))
    def time_passes(self, ms):
        self.now_ms += ms
        self.machine.time_out(self.now_ms - self.log[-1].started_ms, self.now_ms)

    @rule(is_in_log=st.booleans())
    def restart(self, is_in_log):
        """Another coordinator reads the log, which may have the last write."""
        if self.machine.writing is not None and is_in_log:
            self.append(self.machine.writing)
        self.answer = None
        stored = encode_transaction(self.log[-1])
        self.machine = TransactionStateMachine(NAME, decode_transaction(encode_key(NAME), stored))

    @invariant()
    def at_most_one_producer_has_the_current_epoch(self):
        current = [
            each for each in self.producers.values() if each.identity == self.log[-1].producer
        ]
        assert len(current) <= 1


TestTransaction = TransactionMachine.TestCase
TestTransaction.settings = settings(
    max_examples=effort.scaled(100),
    stateful_step_count=50,
    deadline=None,
)
