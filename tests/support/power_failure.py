"""Lets a broker lose the end of a log, as a power failure can with `--flush os`."""

from minikafka.protocol.batch import iterate_batches, read_header
from minikafka.testing import Broker

CONFIRMING = ("last-run", "recovery-point-offset-checkpoint", "replication-offset-checkpoint")


def lose_records(broker: Broker, topic: str, partition: int = 0, first: int = 0) -> None:
    """Restart the broker without the batches from offset `first` on; all commits stay."""
    broker.kill()
    [segment] = broker.data_dir.glob(f"**/{topic}-{partition}/*.log")
    batches = iterate_batches(segment.read_bytes())
    segment.write_bytes(b"".join(e for e in batches if read_header(e).base_offset < first))
    for name in CONFIRMING:
        (broker.data_dir / name).unlink(missing_ok=True)
    broker.start()
