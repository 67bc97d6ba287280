"""The worker's tests have the same fixtures as the client's."""

from ..client.fixtures import (  # noqa: F401 - pytest finds them here
    admin,
    cluster,
    group,
    group_protocol,
    pytest_asyncio_loop_factories,
    scripted,
)
