"""The transactional offsets that Apache Kafka has written."""

import json
from pathlib import Path

KAFKAS_OFFSETS = Path(__file__).parents[1] / "kafka/transactional_offsets"
EXPECTED = json.loads((KAFKAS_OFFSETS / "expected.json").read_text())
"""The committed offsets and error codes that Apache Kafka returned."""
