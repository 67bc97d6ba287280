"""AlterUserScramCredentials (key 51): add, change and delete the SCRAM credentials of users.

Admin clients send it to any broker. The client salts a password, so the broker never sees it. A
request may change only one credential of each user.

    v0   deletions and upsertions; flexible (KIP-554)
"""

from ..codec import array, field, message, struct
from ..primitives import BYTES, INT8, INT16, INT32, STRING

MECHANISMS = {1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}
MECHANISM_CODES = {name: code for code, name in MECHANISMS.items()}


@struct
class ScramCredentialDeletion:
    """Delete a user's credential for one mechanism, a key of MECHANISMS."""

    name: str = field(STRING)
    mechanism: int = field(INT8)


@struct
class ScramCredentialUpsertion:
    """Add or replace a user's credential for one mechanism."""

    name: str = field(STRING)
    mechanism: int = field(INT8)
    iterations: int = field(INT32)
    salt: bytes = field(BYTES)
    salted_password: bytes = field(BYTES)

    def __repr__(self) -> str:
        """Leave out the salted password, with which anyone could log in."""
        return f"ScramCredentialUpsertion(name={self.name!r}, mechanism={self.mechanism}, ...)"


@message(key=51, versions="0", flexible="0+")
class AlterUserScramCredentialsRequest:
    """Delete, add and replace these credentials."""

    deletions: list[ScramCredentialDeletion] = field(array(ScramCredentialDeletion))
    upsertions: list[ScramCredentialUpsertion] = field(array(ScramCredentialUpsertion))


@struct
class AlterUserScramCredentialsResult:
    """Whether the credential of one user was changed."""

    user: str = field(STRING)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)


@message(key=51, versions="0", flexible="0+")
class AlterUserScramCredentialsResponse:
    """One result per user."""

    throttle_time_ms: int = field(INT32, default=0)
    results: list[AlterUserScramCredentialsResult] = field(array(AlterUserScramCredentialsResult))
