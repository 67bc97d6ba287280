"""The logging of a worker command, which shares its process with the user's program.

The handler's module may set up logging as in any other program, with `basicConfig` or `dictConfig`.
If it leaves the root logger without handlers, the command logs to stderr. An option that the user
has given wins over `basicConfig`.

Unlike `minikafka serve`, this omits no log lines: some are those of the user's program.
"""

import contextlib
import logging
import sys
from collections.abc import Generator
from typing import Final

from ...hosting.log_format import formatter_of

FORMATS: Final = ("text", "json")
LEVELS: Final = ("debug", "info", "warning", "error")
DEFAULT_FORMAT: Final = "text"
DEFAULT_LEVEL: Final = "info"


@contextlib.contextmanager
def logging_around_import(log_format: str | None, level: str | None) -> Generator[None]:
    """Set up logging around a `with` block that imports the application.

    The application may configure logging itself. None means that an option was not given.
    """
    stream = logging.StreamHandler(sys.stderr)
    stream.setFormatter(formatter_of(log_format or DEFAULT_FORMAT))
    # `basicConfig` has no effect once the root logger has a handler.
    handlers = [] if log_format is None else [stream]
    logging.basicConfig(level=(level or DEFAULT_LEVEL).upper(), handlers=handlers)
    last_resort, logging.lastResort = logging.lastResort, stream
    try:
        yield
    finally:
        logging.lastResort = last_resort
    logging.basicConfig(handlers=[stream])
    if level is not None:
        logging.root.setLevel(level.upper())
    # By default, `dictConfig` and `fileConfig` disable the loggers that exist already.
    for name in list(logging.root.manager.loggerDict):
        if name.partition(".")[0] in ("minikafka", "asyncio"):
            logging.getLogger(name).disabled = False
