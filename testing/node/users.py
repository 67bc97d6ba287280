"""The users and ACLs of a tested broker, in a reset and in a snapshot.

The first user (`sasl.first.user.file`) is not part of a snapshot. A reset gives it the password of
its file again, because the test kit's own clients need it.
"""

import os
from collections.abc import Iterator
from dataclasses import asdict
from functools import cache

from ...broker.config.broker import BrokerConfig
from ...broker.metadata.image import Image
from ...broker.metadata.records import (
    AclCreated,
    AclDeleted,
    UserCredentialChanged,
    UserCredentialDeleted,
)
from ...broker.raft.records import MetadataRecord
from ...protocol.scram import HASHES, MIN_ITERATIONS, credential_of, salt_password


def removing_records(image: Image, config: BrokerConfig) -> Iterator[MetadataRecord]:
    """Yield the records that leave only the first user, and no ACL."""
    first, password = _first_user(config.sasl_first_user_file)
    for acl in image.acls:
        yield AclDeleted(**acl._asdict())
    for user, credentials in image.users.items():
        if user != first:
            yield from (UserCredentialDeleted(user=user, mechanism=each) for each in credentials)
    if not (first and image.has_had_users):
        return
    for mechanism in HASHES:
        stored = image.users.get(first, {}).get(mechanism)
        salting = (stored.salt, stored.iterations) if stored else (os.urandom(32), MIN_ITERATIONS)
        record = _credential(first, password, mechanism, *salting)
        if record != stored:
            yield record


def creating_records(image: Image, config: BrokerConfig) -> Iterator[MetadataRecord]:
    """Yield the records that create the ACLs and the other users again."""
    first, _ = _first_user(config.sasl_first_user_file)
    for acl in image.acls:
        yield AclCreated(**acl._asdict())
    for user, credentials in image.users.items():
        if user != first:
            yield from credentials.values()


@cache
def _first_user(path: str) -> tuple[str, str]:
    if not path:
        return "", ""
    from ...broker.security.users import read_name_and_password

    return read_name_and_password(path)


@cache
def _credential(
    user: str, password: str, mechanism: str, salt: bytes, iterations: int
) -> UserCredentialChanged:
    salted = salt_password(mechanism, password, salt, iterations)
    credential = credential_of(mechanism, salted, salt, iterations)
    return UserCredentialChanged(user=user, mechanism=mechanism, **asdict(credential))
