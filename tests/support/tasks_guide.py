"""The programs in docs/tasks.md."""

import re
from pathlib import Path

GUIDE = (Path(__file__).parents[2] / "docs/tasks.md").read_text()
PROGRAMS = re.findall(r"(?s)```py\n(.*?)```", GUIDE)
