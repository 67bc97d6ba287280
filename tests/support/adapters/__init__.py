"""One adapter for each client library, so that a test is written once for all of them.

client                what each adapter offers: single calls, producers and consumers
confluent_client      confluent-kafka, which is librdkafka in Python
kafka_python_client   kafka-python, the oldest one, in pure Python
aiokafka_client       aiokafka, for asyncio
minikafka_client      our own
asyncio_client        the base of the last two
kcat_client           the command line of librdkafka, as Debian has it; single calls only
java_client           Apache Kafka's own, in a JVM; no single calls
transactions          the same transactions with each of them, and with kafkajs
installed             where the clients in other languages are
"""

from importlib import import_module

from .client import Library

LIBRARIES = {
    "confluent": "ConfluentClient",
    "kafka-python": "KafkaPythonClient",
    "aiokafka": "AiokafkaClient",
    "minikafka": "MinikafkaClient",
}


def library(name: str, bootstrap: str) -> Library:
    """Return the adapter of one of LIBRARIES, or of "Java"; no other library is imported."""
    module = import_module(f".{name.lower().replace('-', '_')}_client", __name__)
    return getattr(module, {**LIBRARIES, "Java": "JavaClient"}[name])(bootstrap)
