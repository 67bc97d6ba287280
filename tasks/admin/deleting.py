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
    delay_topics = {name: each for name in names if (each := delay_topic_of(name)) in others}
    if without_delayed := [name for name in names if name not in delay_topics]:
        await admin.delete_topics(without_delayed)
    # One at a time, because a request that is refused for one topic still deletes the others.
    for name, delay_topic in delay_topics.items():
        await admin.delete_topics([name])  # First, so that a refusal costs no delayed record.
        with naming(Remedy(admin.connector, grant(operation="delete", topic=[delay_topic]))):
            try:
                await admin.delete_topics([delay_topic])
            except KafkaError as error:
                rest = shell_command("minikafka topic delete", delay_topic)
                text = f"topic {name!r} is deleted, but its delayed records need `{rest}`: {error}"
                raise KafkaError.of(error.code, text) from error
    return list(delay_topics.values())
