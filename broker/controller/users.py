"""The command that changes the SCRAM credentials of users, with Kafka's checks (KIP-554). PURE.

Unlike in Kafka, a request cannot delete the last credentials of all super users. This error comes
before that for a duplicate user, so a client can ask before it deletes the mechanisms one by one.

Pass its result through `features.with_needed_format`.
"""

from collections.abc import Iterable
from dataclasses import asdict

from ...protocol.api.alter_user_scram_credentials import (
    MECHANISMS,
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from ...protocol.errors import ErrorCode
from ...protocol.scram import MAX_ITERATIONS, MIN_ITERATIONS, credential_of
from ..config.broker import NODE_USER
from ..config.options import shown
from ..metadata.image import Image
from ..metadata.records import UserCredentialChanged, UserCredentialDeleted
from .command import CommandResult


def alter_users(
    image: Image, request: AlterUserScramCredentialsRequest, super_users: Iterable[str]
) -> CommandResult:
    """Change one credential of each user; `value` of the result has the result for each name.

    `super_users` are principals, such as "User:admin".
    """
    results: dict[str, CommandResult] = {}
    for change in (*request.deletions, *request.upsertions):
        if change.name not in results:
            results[change.name] = _alter_user(image, change)
        elif not results[change.name].error_code:
            message = f"user {shown(change.name)} appears twice in the request"
            results[change.name] = CommandResult([], ErrorCode.DUPLICATE_RESOURCE, message)
    stored = {each.removeprefix("User:") for each in super_users} & image.users.keys()
    deleted = {(each.name, MECHANISMS.get(each.mechanism)) for each in request.deletions}
    locks_out = all((name, each) in deleted for name in stored for each in image.users[name])
    if locks_out:
        for name in stored:
            message = (
                f"user {shown(name)} keeps its credentials, because no other super user could "
                "log in: first add another user, and name it in super.users"
            )
            results[name] = CommandResult([], ErrorCode.POLICY_VIOLATION, message)
    records = [record for each in results.values() for record in each.records]
    return CommandResult(records, value=results)


def _alter_user(
    image: Image, change: ScramCredentialDeletion | ScramCredentialUpsertion
) -> CommandResult:
    name, mechanism = change.name, MECHANISMS.get(change.mechanism)
    if not name:
        return CommandResult([], ErrorCode.UNACCEPTABLE_CREDENTIAL, "the user name is empty")
    if name == NODE_USER:
        message = f"the name {NODE_USER} is reserved for nodes"
        return CommandResult([], ErrorCode.UNACCEPTABLE_CREDENTIAL, message)
    if mechanism is None:
        message = f"unknown SCRAM mechanism {change.mechanism}"
        return CommandResult([], ErrorCode.UNSUPPORTED_SASL_MECHANISM, message)
    if isinstance(change, ScramCredentialDeletion):
        if mechanism not in image.users.get(name, ()):
            message = f"user {shown(name)} has no credential for {mechanism}"
            return CommandResult([], ErrorCode.RESOURCE_NOT_FOUND, message)
        return CommandResult([UserCredentialDeleted(user=name, mechanism=mechanism)])
    if not MIN_ITERATIONS <= change.iterations <= MAX_ITERATIONS:
        message = (
            f"the iterations must be between {MIN_ITERATIONS} and {MAX_ITERATIONS}, "
            f"not {change.iterations}"
        )
        return CommandResult([], ErrorCode.UNACCEPTABLE_CREDENTIAL, message)
    credential = credential_of(mechanism, change.salted_password, change.salt, change.iterations)
    record = UserCredentialChanged(user=name, mechanism=mechanism, **asdict(credential))
    return CommandResult([record])
