"""Deletes topics with their delayed records, which a new topic of the same name would get."""

from collections.abc import Sequence

from ...client.admin import AdminClient
from ...client.administration.remedy import Remedy, naming
from ...client.delay.steps import delay_topic_of
from ...hosting.shell_command import shell_command
from ...protocol.acl_command import grant
from ...protocol.errors import KafkaError


async def delete_with_delayed(admin: AdminClient, names: Sequence[str]) -> list[str]:
    """Delete topics and their delay topics, and return the latter; raises KafkaError.

    A delay topic that the user may not describe stays, because the cluster hides it.
    """
    others = set(await admin.list_topics()).difference(names)
    delay_topics = sorted(others.intersection(map(delay_topic_of, names)))
    await admin.delete_topics(names)  # First, so that a refusal costs no delayed record.
    if delay_topics:
        with naming(Remedy(admin.connector, grant(operation="delete", topic=delay_topics))):
            try:
                await admin.delete_topics(delay_topics)
            except KafkaError as error:
                rest = shell_command("minikafka topic delete", *delay_topics)
                text = f"the topics are deleted, but their delayed records need `{rest}`: {error}"
                raise KafkaError.of(error.code, text) from error
    return delay_topics
