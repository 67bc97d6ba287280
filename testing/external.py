"""A Kafka cluster that is already running, so that tests can also run against Apache Kafka.

Each test deletes all topics and groups. So the cluster must be empty at first: an address in an
environment variable must not cost a user the topics of a cluster that is in use.
"""

from typing import TYPE_CHECKING, Final, Self

from ..hosting.real_time import block_for, monotonic_s
from ..protocol.errors import ErrorCode, KafkaError
from .kafka import Kafka

if TYPE_CHECKING:
    from ..sync import AdminClient

DELETION_TIMEOUT_S: Final = 30.0
DELETION_POLL_S: Final = 0.05


class ExternalKafka(Kafka):
    """The topics, records and groups of a cluster that the tests did not start."""

    def __init__(self, bootstrap_servers: str) -> None:
        self._bootstrap_servers = bootstrap_servers

    def __enter__(self) -> Self:
        """Check that the cluster has no topics; raises ValueError."""
        from ..sync import AdminClient

        with AdminClient(bootstrap_servers=self.bootstrap_servers) as admin:
            topics = admin.list_topics()
        if topics:
            raise ValueError(
                f"{self.bootstrap_servers} has topics, such as {topics[0]!r}, and the tests would "
                "delete them: use an empty cluster"
            )
        return self

    def __exit__(self, *error: object) -> None:
        self.reset()

    @property
    def bootstrap_servers(self) -> str:
        """HOST:PORT,... for clients."""
        return self._bootstrap_servers

    def recover(self) -> None:
        """Do nothing: tests cannot stop the brokers of this cluster."""

    def reset(self) -> None:
        """Delete all topics, groups and options of groups.

        Raises KafkaError, for example if a group has members.
        """
        from ..sync import AdminClient

        self.disconnect()
        with AdminClient(bootstrap_servers=self.bootstrap_servers) as admin:
            admin.delete_groups([each.group_id for each in admin.list_groups()])
            _delete_group_options(admin)
            if topics := admin.list_topics():
                admin.delete_topics(topics)
            deadline_s = monotonic_s() + DELETION_TIMEOUT_S
            while admin.list_topics():  # Kafka deletes topics after its response.
                if monotonic_s() > deadline_s:
                    raise TimeoutError(
                        f"the cluster did not delete all topics within {DELETION_TIMEOUT_S:.0f} s"
                    )
                block_for(DELETION_POLL_S)


def _delete_group_options(admin: AdminClient) -> None:
    """Delete the options of all groups, if the cluster can list them for this user (Kafka 4.1)."""
    from ..protocol.api.describe_configs import ConfigResourceType

    try:
        resources = admin.list_config_resources()
    except KafkaError as error:
        if error.code in (ErrorCode.UNSUPPORTED_VERSION, ErrorCode.CLUSTER_AUTHORIZATION_FAILED):
            return
        raise
    admin.alter_configs({each: {} for each in resources if each.type == ConfigResourceType.GROUP})
