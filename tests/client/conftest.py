"""The fixtures of the client's tests."""

from .fixtures import (  # noqa: F401 - pytest finds them here
    admin,
    cluster,
    group,
    group_protocol,
    pytest_asyncio_loop_factories,
    scripted,
)
