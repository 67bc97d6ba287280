"""A program with right and wrong names of errors, methods and options; see test_types.py."""

from datetime import timedelta

import minikafka
from minikafka import AdminClient, Consumer, NewTopic, Producer, TopicInfo, errors, tasks, testing
from minikafka.errors import InvalidJob, KafkaError, ProducerFenced, TopicAlreadyExists


def report(error: TopicAlreadyExists | ProducerFenced) -> KafkaError:
    return error


async def create(admin: AdminClient) -> list[TopicInfo]:
    try:
        await admin.create_topics([NewTopic("t", 1, 1)])
    except (TopicAlreadyExists, errors.TransactionTimedOut) as error:
        print(report(error).retriable)
    except InvalidJob, errors.HandlerTimeout:
        pass
    return list(await admin.describe_topics(["t"]))


async def from_aiokafka(producer: Producer, consumer: Consumer) -> None:
    await producer.stop()  # wrong
    await producer.send("t", b"value", b"key", 0)  # wrong
    await consumer.seek_to_committed()  # wrong
    await consumer.getone(minikafka.TopicPartition("t", 0))  # wrong
    consumer.unsubscribe()  # wrong


print(errors.TopicAlreadyExist)  # wrong
print(minikafka.Konsumer)  # wrong
print(tasks.Cue)  # wrong
print(testing.Borker)  # wrong

level: minikafka.IsolationLevel = "read_committed"
Consumer(isolation_level=level, auto_offset_reset=timedelta(hours=1))
Consumer(security_protocol="SASL_SSL", sasl_mechanism="SCRAM-SHA-256")
Consumer(auto_offset_reset="earlist")  # wrong
Consumer(isolation_level="committed")  # wrong
Consumer(group_protocol="consumer", group_remote_assignor="sticky")  # wrong
Producer(security_protocol="TLS")  # wrong
Producer(security_protocol="SASL_SSL", sasl_mechanism="SCRAM")  # wrong
Producer(compression_type="zip")  # wrong
