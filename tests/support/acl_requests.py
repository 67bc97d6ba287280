"""Requests that create users and ACLs."""

from minikafka import Acl
from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.protocol.acls import entry_fields, resource_fields
from minikafka.protocol.api.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from minikafka.protocol.api.create_acls import CreateAclsRequest, CreateAclsRequestCreation

WITH_ACLS = {"authorizer_class_name": STANDARD_AUTHORIZER, "super_users": "User:ANONYMOUS"}
READ = Acl("User:alice", "read", "topic", "salaries")


def upsertion(name: str, mechanism: int = 1, iterations: int = 4096) -> ScramCredentialUpsertion:
    return ScramCredentialUpsertion(
        name=name, mechanism=mechanism, iterations=iterations, salt=b"s", salted_password=b"secret"
    )


def altering(*changes) -> AlterUserScramCredentialsRequest:
    return AlterUserScramCredentialsRequest(
        deletions=[each for each in changes if isinstance(each, ScramCredentialDeletion)],
        upsertions=[each for each in changes if isinstance(each, ScramCredentialUpsertion)],
    )


def creating(*created: Acl) -> CreateAclsRequest:
    return CreateAclsRequest(
        creations=[
            CreateAclsRequestCreation(
                **resource_fields(each, "resource_pattern_type"), **entry_fields(each)
            )
            for each in created
        ]
    )
