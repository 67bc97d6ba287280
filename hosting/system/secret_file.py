"""A file for a secret that a library reads only from files."""

import contextlib
import os
import sys
import tempfile
from collections.abc import Generator


@contextlib.contextmanager
def secret_file(content: bytes) -> Generator[str]:
    """Yield a path at which this process can read the content.

    On Linux the file is in memory. Elsewhere, it is in a temporary directory of this user.
    """
    with contextlib.ExitStack() as stack:
        if (
            sys.platform == "linux"
            and hasattr(os, "memfd_create")
            and os.path.isdir("/proc/self/fd")
        ):
            file = stack.enter_context(open(os.memfd_create("secret"), "wb"))
            path = f"/proc/self/fd/{file.fileno()}"
        else:  # Windows could not open a NamedTemporaryFile a second time.
            path = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "secret")
            file = stack.enter_context(open(path, "wb"))
        file.write(content)
        file.flush()
        yield path
