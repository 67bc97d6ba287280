"""The formats of log lines of `minikafka serve` and `minikafka worker`."""

import json
import logging
import time
from typing import Final

from .printable import printable

TEXT_FORMAT: Final = "%(asctime)s.%(msecs)03d %(levelname)s %(name)s: %(message)s"
TEXT_TIME_FORMAT: Final = "%Y-%m-%d %H:%M:%S"


def formatter_of(log_format: str) -> logging.Formatter:
    """Return the formatter for "text" or "json"."""
    return JsonFormatter() if log_format == "json" else TextFormatter(TEXT_FORMAT, TEXT_TIME_FORMAT)


class TextFormatter(logging.Formatter):
    """Escapes control characters: messages and exceptions may quote names that clients chose."""

    def formatMessage(self, record: logging.LogRecord) -> str:
        """Return the line without the traceback."""
        return printable(super().formatMessage(record))

    def format(self, record: logging.LogRecord) -> str:
        """Return the line, and the lines of its traceback."""
        return "\n".join(map(printable, super().format(record).split("\n")))


class JsonFormatter(logging.Formatter):
    """A JSON object per line: time (UTC), level, logger, message, and error with a traceback."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the record as one line."""
        seconds = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(record.created))
        fields = {
            "time": f"{seconds}.{int(record.msecs):03d}Z",
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
        }
        if record.exc_info:
            fields["error"] = record.exc_text or self.formatException(record.exc_info)
        return json.dumps(fields)
