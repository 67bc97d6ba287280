"""The Schema Registry with Apache Kafka."""

from confluent_kafka.schema_registry import SchemaRegistryClient

from minikafka.testing import Registry
from minikafka.testing.external import ExternalKafka

from ..registry.serializers import CASES, context, serialize
from ..registry.test_store import check_ids, register_many
from ..support.registries import registry_of


async def test_two_registries_agree_on_ids_and_serializers_work(apache_kafka):
    kafka = ExternalKafka(apache_kafka.bootstrap_servers)
    async with registry_of(kafka) as one, registry_of(kafka) as other:
        await check_ids(kafka, await register_many([one, other], range(30)), 30)
    with Registry(kafka) as registry, SchemaRegistryClient(registry.client_config) as client:
        for case in CASES:
            where = context(f"registry-{case.type}")
            assert case.deserializer(client)(serialize(client, case, where), where) == case.value()
