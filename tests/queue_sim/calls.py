"""The promises about the calls of a job, with the word of each violation.

1. A job uses an attempt (charged), or becomes a dead letter (innocent), only through its own calls.
2. A worker gets jobs only when it can call them (unready).
3. A job kills a bounded number of workers (deadly), and a suspect runs in a bounded time (starved).
4. Jobs that come again and again hold up no other (waits, see `waits`).
5. Planned restarts and stops start no running job a second time (twice).
6. Every job ends: it has a bounded number of attempts, and of failed calls in each (endless).
"""

from minikafka.tasks.worker.jobs_in_flight import DRAIN_S, PATIENCE_S

from .history import MAX_ATTEMPTS, JobHistory, Kind
from .stage import Stage

MAX_KILLS = 9
MAX_RECORDS = 4
"""Another crash can repeat the record of a killer, between a copy and the end of its source."""
MAX_FAILURES = 2
"""The failed calls of one record in one attempt; the end of its lifespan may excuse the first."""
SUSPECT_WAIT_S = PATIENCE_S + DRAIN_S + 10


def check_start(stage: Stage, job: JobHistory, attempt: int) -> None:
    """Check a call before it is added to the history."""
    if attempt > len(job.starts_s) + 1:
        stage.violation(f"charged: {job} is in attempt {attempt} after {len(job.starts_s)} calls")
    if job.kind is Kind.GOOD and 0 < job.interruptions < MAX_FAILURES * (attempt - 1):
        stage.violation(f"charged: {job} is in attempt {attempt}; interrupted {job.interruptions}")
    _check_end(stage, job, attempt)
    killer_count = sum(each.kind is Kind.KILLER for each in stage.jobs)
    records = MAX_RECORDS if stage.has_accidents or stage.calm_from_s or killer_count > 1 else 1
    if job.kind is Kind.KILLER and len(job.starts_s) >= records * MAX_KILLS:
        stage.violation(f"deadly: {job} has killed {len(job.starts_s)} workers, and starts again")
        job.kind = Kind.REJECTED  # Otherwise the run may never end.
    if job.is_suspect and job.due_s is not None:
        waited_s = stage.loop.now_s - max(job.due_s, stage.calm_from_s, stage.quick_from_s)
        if waited_s > SUSPECT_WAIT_S:
            stage.violation(f"starved: {job} has waited for {waited_s:.0f} s")
    is_running = any(job in each.running for each in stage.programs.values())
    if is_running and not (stage.has_accidents or killer_count):
        stage.violation(f"twice: {job} starts while it runs, and nothing has crashed")


def _check_end(stage: Stage, job: JobHistory, attempt: int) -> None:
    allowed = MAX_FAILURES if job.interruptions else 1
    if stage.may_repeat:  # After each crash, a failure may be unknown to the queue.
        allowed *= MAX_KILLS
    if attempt > MAX_ATTEMPTS or job.failures[attempt] >= allowed:
        count = job.failures[attempt]
        stage.violation(f"endless: {job} starts attempt {attempt}, which has failed {count} times")
        job.kind = Kind.REJECTED  # Otherwise the run may never end.
