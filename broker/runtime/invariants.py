"""What happens when a check finds that an invariant does not hold.

The checks stand where the state changes; search for `violated(`. A node logs the first violation of
each invariant, and continues, because a stop could recur at every start. Tests and simulators fail.

PURE modules call this too: it changes no decision.
"""

import logging

LOG_PREFIX = "broken invariant: "

violations: dict[str, str] = {}
"""The details of the first violation in this process, by invariant."""

log = logging.getLogger("minikafka.node")


def violated(invariant: str, details: str) -> None:
    """Report a violation. `invariant` is a constant sentence, and `details` has the values."""
    if invariant not in violations:
        violations[invariant] = details
        message = "%s%s (%s). This is a bug, unless a node's files were damaged or replaced"
        log.error(message, LOG_PREFIX, invariant, details, stacklevel=2)
