"""Runs a reader's file as a program that ends with its parent, also if the parent is killed.

    python child.py JOURNAL FILE ARGUMENTS...

Its stdin is a pipe from the parent, which writes nothing. The system closes it when the parent
exits. The file itself gets an empty stdin. disk.py notes its flushes in JOURNAL.
"""

import faulthandler
import os
import runpy
import signal
import sys
import threading


def _end_with_parent() -> None:
    from_parent = os.dup(0)
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)

    def wait() -> None:
        os.read(from_parent, 1)
        os._exit(1)

    threading.Thread(target=wait, daemon=True).start()


if __name__ == "__main__":
    _end_with_parent()
    faulthandler.register(signal.SIGTERM, chain=True)  # Shows where a broker hangs.
    # Importing the package would take longer than the start of the broker.
    runpy.run_path(os.path.join(sys.path[0], "disk.py"))["note_flushes"](sys.argv[1])
    del sys.argv[:2]
    sys.path[0] = os.path.dirname(sys.argv[0])
    runpy.run_path(sys.argv[0], run_name="__main__")
