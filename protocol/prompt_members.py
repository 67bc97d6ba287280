"""Members of a classic group whose session ends soon after their connection does.

Kafka waits a whole session for a member whose process was killed, and allows no session below 6 s.
That is too long for the members that move delayed jobs. So a member whose client id has the form
`minikafka-NAME-prompt` asks a minikafka broker for less: when one of its connections closes, it has
GRACE_MS for its next heartbeat. To Apache Kafka, this is an ordinary client id.
"""

from typing import Final

GRACE_MS: Final = 1000


def is_prompt(client_id: str) -> bool:
    """Return whether a client id asks for the short session."""
    return client_id.startswith("minikafka-") and client_id.endswith("-prompt")
