"""The blocking admin client; see `sync.py`."""

from collections.abc import Mapping
from typing import Any, Self

from .. import admin
from ..options.config import options_of
from ..public_path import repr_in
from .background_loop import background_loop
from .wrappers import blocking, finishing, same_options, starting


class AdminClient:
    """Describes and changes a cluster."""

    __repr__ = repr_in("minikafka.sync")

    @same_options(admin.AdminClient)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._asyncio_client = admin.AdminClient(*args, **kwargs)
        self._background = background_loop()

    @classmethod
    def from_config(cls, config: Mapping[str, object]) -> Self:
        """Create an admin client from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(**options_of(cls, config))

    start = starting(admin.AdminClient.start)
    __enter__ = starting(admin.AdminClient.__aenter__)
    close = finishing(admin.AdminClient.close)
    __exit__ = finishing(admin.AdminClient.__aexit__)

    create_topics = blocking(admin.AdminClient.create_topics)
    create_partitions = blocking(admin.AdminClient.create_partitions)
    delete_topics = blocking(admin.AdminClient.delete_topics)
    delete_records = blocking(admin.AdminClient.delete_records)
    elect_leaders = blocking(admin.AdminClient.elect_leaders)
    alter_partition_reassignments = blocking(admin.AdminClient.alter_partition_reassignments)
    list_partition_reassignments = blocking(admin.AdminClient.list_partition_reassignments)
    describe_quorum = blocking(admin.AdminClient.describe_quorum)
    unregister_broker = blocking(admin.AdminClient.unregister_broker)
    describe_producers = blocking(admin.AdminClient.describe_producers)
    list_offsets = blocking(admin.AdminClient.list_offsets)
    list_topics = blocking(admin.AdminClient.list_topics)
    describe_topics = blocking(admin.AdminClient.describe_topics)
    describe_cluster = blocking(admin.AdminClient.describe_cluster)
    describe_configs = blocking(admin.AdminClient.describe_configs)
    alter_configs = blocking(admin.AdminClient.alter_configs)
    incremental_alter_configs = blocking(admin.AdminClient.incremental_alter_configs)
    list_config_resources = blocking(admin.AdminClient.list_config_resources)
    describe_log_dirs = blocking(admin.AdminClient.describe_log_dirs)
    list_groups = blocking(admin.AdminClient.list_groups)
    describe_groups = blocking(admin.AdminClient.describe_groups)
    delete_groups = blocking(admin.AdminClient.delete_groups)
    remove_group_members = blocking(admin.AdminClient.remove_group_members)
    list_group_offsets = blocking(admin.AdminClient.list_group_offsets)
    list_offsets_of_groups = blocking(admin.AdminClient.list_offsets_of_groups)
    alter_group_offsets = blocking(admin.AdminClient.alter_group_offsets)
    delete_group_offsets = blocking(admin.AdminClient.delete_group_offsets)
    list_share_group_offsets = blocking(admin.AdminClient.list_share_group_offsets)
    alter_share_group_offsets = blocking(admin.AdminClient.alter_share_group_offsets)
    delete_share_group_offsets = blocking(admin.AdminClient.delete_share_group_offsets)
    list_transactions = blocking(admin.AdminClient.list_transactions)
    describe_transactions = blocking(admin.AdminClient.describe_transactions)
    abort_transaction = blocking(admin.AdminClient.abort_transaction)
    describe_users = blocking(admin.AdminClient.describe_users)
    set_user = blocking(admin.AdminClient.set_user)
    delete_user = blocking(admin.AdminClient.delete_user)
    create_acls = blocking(admin.AdminClient.create_acls)
    describe_acls = blocking(admin.AdminClient.describe_acls)
    delete_acls = blocking(admin.AdminClient.delete_acls)
