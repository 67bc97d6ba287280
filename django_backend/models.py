"""The table of the outbox."""

from django.db import models


class WaitingRows(models.Manager["OutboxJob"]):
    """Keeps the lease out of `dumpdata`: `loaddata` cannot set a sequence to its negative id."""

    def get_queryset(self) -> models.QuerySet[OutboxJob]:
        """Return the jobs and events."""
        return super().get_queryset().filter(id__gte=0)


class OutboxJob(models.Model):
    """A job or event that the cluster has not confirmed yet."""

    id = models.BigAutoField(primary_key=True)
    backend = models.CharField(max_length=150)
    queue = models.CharField(max_length=150)
    envelope = models.BinaryField()
    held_until_us = models.BigIntegerField()
    """Microseconds since 1970. Until then, only the process that has set this sends the job."""

    objects = WaitingRows()

    class Meta:
        """The index is that of a sweep."""

        db_table = "minikafka_outbox"
        indexes = [models.Index(fields=["queue", "held_until_us"], name="minikafka_outbox_due")]
