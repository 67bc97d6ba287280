"""The rules for transactions: golden scripts.

transaction.txt has a scene for each rule. A line has a command, the state after it, and `known` if
the coordinator has to end the transaction. Then come the partitions to which batches can be sent,
the error that the command raised, and the partitions that wait for the coordinator.
"""

from pathlib import Path

from minikafka.client.produce.transaction import Transaction
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.topic_partition import TopicPartition

from ...support.golden import scenes

COLUMN = 36


def play(transaction: Transaction, command: str) -> str:
    """Carry out a command; return what it shows beside the state."""
    name, *arguments = command.split()
    match name:
        case "begin":
            transaction.begin(int(arguments[0]) if arguments else None)
        case "write":
            partitions = [TopicPartition(each, 0) for each in arguments]
            sent = " ".join(each.topic for each in transaction.writable(partitions))
            return f"sent: {sent or 'none'}"
        case "added":
            transaction.added(TopicPartition(each, 0) for each in arguments)
        case "end":
            transaction.end(commit=arguments == ["commit"])
        case "refuse":
            transaction.fail(KafkaError.of(ErrorCode[arguments[0]]), is_fatal=True)
        case "fail" | "stop":
            getattr(transaction, name)(KafkaError.of(ErrorCode[arguments[0]]))
        case _:
            getattr(transaction, name)()
    return ""


def show(transaction: Transaction, command: str) -> str:
    """Return the line of a command."""
    try:
        shown = play(transaction, command)
    except KafkaError as error:
        shown = f"{error.name}: {error}"
    parts = [transaction.state.name, "known" if transaction.is_known else "", shown]
    waiting = " ".join(each.topic for each in transaction.waiting)
    parts.append(f"waiting: {waiting}" if waiting else "")
    refuses = transaction.refusal() is not None
    assert refuses == (transaction.state.name != "OPEN")
    return f"{command:{COLUMN}}{'  '.join(filter(None, parts))}"


@scenes(Path(__file__).with_name("transaction.txt"))
def test_a_scene(scene):
    transaction = Transaction()
    commands = [line[:COLUMN].strip() for line in scene.text.splitlines()]
    scene.check("\n".join(show(transaction, command) for command in commands))
