"""`minikafka acl`: add, list and delete ACLs. `acl_options` turns the options into ACLs."""

from collections.abc import Iterable
from typing import Any

import click

from ...client.admin import AdminClient
from ...protocol.acls import Acl, AclFilter, PatternType
from .. import command
from ..failure import Failure
from ..terminal.table import show
from .acl_options import AclOptions, role_options, selecting_options


@click.group()
def acl() -> None:
    """Add, list and delete ACLs, which say who may do what.

    \b
    Example:
      minikafka acl add --user alice --producer --topic orders
    """


@acl.command()
@selecting_options
@role_options
@command.output_option
@command.cluster_options
def add(output: str, bootstrap: command.Bootstrap, **options: Any) -> None:
    """Allow or deny operations, and show the ACLs for that.

    \b
    Examples:
      minikafka acl add --user alice --producer --topic orders
      minikafka acl add --user bob --consumer --topic orders --group billing
      minikafka acl add --user mailer --worker --topic mails --group mailer \\
          --dead-letter-topic mails.dead
      minikafka acl add --user ops --operator --queue mail
      minikafka acl add --user mailer --outbox --topic orders
      minikafka acl add --user ops --operation all --topic test- --prefix
      minikafka acl add --user '*' --deny --operation delete --topic orders
    """
    acls = AclOptions(**options).acls()
    command.ask(bootstrap, lambda admin: admin.create_acls(acls))
    _show(output, acls)


@acl.command("list")
@selecting_options
@command.output_option
@command.cluster_options
def list_(output: str, bootstrap: command.Bootstrap, **options: Any) -> None:
    """List all ACLs, or those that the options select.

    For a resource, the list has every ACL that applies to it, also prefixes and wildcards.

    \b
    Examples:
      minikafka acl list --user alice
      minikafka acl list --topic orders
    """
    filters = AclOptions(**options).filters(PatternType.MATCH)

    async def describe(admin: AdminClient) -> set[Acl]:
        return {each for wanted in filters for each in await admin.describe_acls(wanted)}

    _show(output, command.ask(bootstrap, describe))


@acl.command()
@selecting_options
@role_options
@click.option(
    "--all", "deletes_all", is_flag=True, help="Delete every ACL that has the given values."
)
@command.output_option
@command.cluster_options
def delete(deletes_all: bool, output: str, bootstrap: command.Bootstrap, **options: Any) -> None:
    """Delete the ACLs that `acl add` creates with the same options.

    \b
    Examples:
      minikafka acl delete --user alice --producer --topic orders
      minikafka acl delete --user alice --all
    """
    chosen = AclOptions(**options)
    if deletes_all:
        filters = chosen.filters(PatternType.LITERAL)
    else:
        filters = [AclFilter(*each) for each in chosen.acls(", or --all")]
    if any(each.principal is None and each.resource_type is None for each in filters):
        raise click.UsageError("--all needs a user or a resource, such as --user alice")
    deleted = command.ask(bootstrap, lambda admin: admin.delete_acls(filters))
    if not deleted:
        raise Failure("no ACL has these values; `minikafka acl list` shows the existing ones")
    _show(output, deleted)


def _show(output: str, acls: Iterable[Acl]) -> None:
    show(output, Acl._fields, sorted(acls))
