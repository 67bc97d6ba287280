"""Our equivalents of the scripts in Kafka's folder bin/, for error messages and docs/books.md."""

import re
from collections.abc import Sequence
from typing import Final

EQUIVALENTS: Final = {
    "kafka-server-start.sh": "serve",
    "kafka-topics.sh --create": "topic create TOPIC --partitions 1",
    "kafka-topics.sh --list": "topic list",
    "kafka-topics.sh --describe": "topic describe TOPIC",
    "kafka-topics.sh --alter": "topic alter TOPIC --partitions 4",
    "kafka-console-producer.sh": "produce TOPIC",
    "kafka-console-producer.sh parse.key=true": "produce TOPIC --key-delimiter :",
    "kafka-console-consumer.sh": "consume TOPIC --from end",
    "kafka-console-consumer.sh --from-beginning": "consume TOPIC",
    "kafka-console-consumer.sh print.key=true": r"consume TOPIC --format '%k %v\n'",
    "kafka-console-consumer.sh --partition": "consume TOPIC --partition 0",
    "kafka-console-consumer.sh --group": "consume TOPIC --group GROUP",
    "kafka-consumer-groups.sh --list": "group list",
    "kafka-consumer-groups.sh --describe": "group describe GROUP",
    "kafka-consumer-groups.sh --shift-by": "group reset-offsets GROUP --topic TOPIC --shift-by -2",
    "kafka-consumer-groups.sh --to-earliest": (
        "group reset-offsets GROUP --topic TOPIC --to beginning"
    ),
    "kafka-consumer-groups.sh --delete": "group delete GROUP",
    "kafka-configs.sh topics --alter": "topic alter TOPIC -c retention.ms=86400000",
    "kafka-configs.sh topics --describe": "topic describe TOPIC",
    "kafka-configs.sh brokers --alter": "config broker 1 -c log.retention.ms=86400000",
    "kafka-configs.sh brokers --describe": "config broker 1",
    "kafka-get-offsets.sh": "topic describe TOPIC",
    "kafka-dump-log.sh": "log dump --records FILE",
    "kafka-metadata-quorum.sh": "cluster-info --quorum",
    "kafka-leader-election.sh": "topic elect TOPIC",
    "kafka-reassign-partitions.sh": "topic reassign TOPIC",
    "kafka-producer-perf-test.sh": "bench produce --records 1000",
    "kafka-delete-records.sh": "topic delete-records TOPIC --partition 0 --before OFFSET",
    "kafka-topics.sh --delete": "topic delete TOPIC",
}
"""A script with the arguments that select one of its tasks, and our command for that task."""
OTHER_ADVICE: Final = {
    "kafka-storage.sh": "Skip this step: `minikafka serve` formats its own directory",
    "kafka-server-stop.sh": "To stop a broker, press Ctrl-C in its terminal",
    "kafka-acls.sh": "Use `minikafka acl`",
    "kafka-transactions.sh": "Use `minikafka transaction`",
    "kafka-share-groups.sh": "Use `minikafka group`",
    "kafka-console-share-consumer.sh": "Use `minikafka consume TOPIC --group GROUP --share`",
    "kafka-consumer-perf-test.sh": "Use `minikafka bench consume`",
    "kafka-broker-api-versions.sh": "Use `minikafka api`",
}
_SCRIPT: Final = re.compile(r"(?:.*[/\\])?((?:kafka|zookeeper)-[a-z-]+)(?:\.sh|\.bat)?")


def advice_for(name: str, arguments: Sequence[str]) -> str | None:
    """Return what to do instead of running one of Kafka's scripts; None for any other name."""
    if (found := _SCRIPT.fullmatch(name)) is None:
        return None
    script = f"{found[1]}.sh"
    if script.startswith("zookeeper"):
        return "Skip this step: `minikafka serve` needs no ZooKeeper"
    given = {part for each in arguments for part in (each, *each.split("=", 1))}
    tasks = {
        ours: set(words[1:])
        for theirs, ours in EQUIVALENTS.items()
        if (words := theirs.split())[0] == script
    }
    if not tasks:
        return OTHER_ADVICE.get(script, "Run Kafka's own script, with this broker's address")
    fitting = [ours for ours, words in tasks.items() if words and words <= given]
    default = [ours for ours, words in tasks.items() if not words]
    advice = "Use " + " or ".join(f"`minikafka {each}`" for each in fitting or default or tasks)
    if "reset-offsets" in advice and "--execute" not in given:  # Kafka would only show the plan.
        return f"{advice}. reset-offsets changes the offsets at once, unless you add --dry-run"
    return advice
