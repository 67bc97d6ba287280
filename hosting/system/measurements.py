"""What the course's labs and checks observe: the load of the machine, and a program's flushes."""

import sys

if sys.platform == "win32":
    from .windows.measurements import CAN_MEASURE_LATENCY, load_average, watch_flushes
else:
    from .posix.measurements import CAN_MEASURE_LATENCY, load_average, watch_flushes

__all__ = ["CAN_MEASURE_LATENCY", "load_average", "watch_flushes"]
