"""What the course's labs and checks observe: the machine's load, memory in use, and flushes."""

import sys

if sys.platform == "win32":
    from .windows.measurements import (
        CAN_MEASURE_LATENCY,
        load_average,
        resident_bytes,
        watch_flushes,
    )
else:
    from .posix.measurements import CAN_MEASURE_LATENCY, load_average, resident_bytes, watch_flushes

__all__ = ["CAN_MEASURE_LATENCY", "load_average", "resident_bytes", "watch_flushes"]
