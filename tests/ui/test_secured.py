"""The UI reads a secured node, and its control port, with the settings of a client."""

from minikafka import Acl, NewTopic
from minikafka.ui.reading import ClusterReader

from ..broker.security.secured import secured
from ..support.listeners import ACLS, admin_of, listeners, sasl_ssl


async def test_describe_is_enough_to_find_the_control_port_and_the_segments(tmp_path):
    options = listeners("SASL_SSL") | ACLS
    async with secured(tmp_path, options) as node, admin_of(node, "SASL_SSL", sasl_ssl()) as admin:
        await admin.create_topics([NewTopic("orders")])
        await admin.set_user("bob", "bob's")
        resources = [("cluster", "kafka-cluster"), ("topic", "orders")]
        await admin.create_acls([Acl("User:bob", "describe", *each) for each in resources])
        reader = ClusterReader(node.bootstrap, sasl_ssl("bob", "bob's"))
        try:
            assert await reader.detect_minikafka()
            assert await (await reader.find_partition("orders", 0)).segments()
        finally:
            await reader.close()
