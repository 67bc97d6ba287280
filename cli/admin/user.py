"""`minikafka user`: add, list and delete the users of a cluster.

A password is never an argument, because other users of the machine can see the process list.
"""

import secrets
import sys
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

import click

from ...client.admin import AdminClient
from ...hosting.system.terminal import is_terminal
from ...hosting.text_files.placeholders import is_placeholder
from ...hosting.text_files.text_encoding import decode
from ...protocol.acls import Acl, AclFilter
from ...protocol.errors import KafkaError
from ...protocol.scram import HASHES, MAX_ITERATIONS, MIN_ITERATIONS
from .. import command
from ..failure import Failure
from ..terminal.table import show, show_done
from .user_files import UserFiles, as_node

MAX_FILE_BYTES: Final = 4096
MAX_NAME_CHARACTERS: Final = 4096
PASSWORD_BYTES: Final = 24


@click.group()
def user() -> None:
    """Add, list and delete users.

    \b
    Example:
      minikafka user add alice
    """


@user.command(context_settings={"allow_extra_args": True})
@click.argument("name")
@click.option(
    "--password-file",
    type=click.File("rb"),
    metavar="FILE",
    help="File with the password on one line. Default: a prompt, or stdin if it is not a terminal.",
)
@click.option(
    "--mechanism",
    type=click.Choice(list(HASHES), case_sensitive=False),
    help="Store a credential only for this mechanism. Default: for both.",
)
@click.option(
    "--iterations",
    type=click.IntRange(MIN_ITERATIONS, MAX_ITERATIONS),
    default=MIN_ITERATIONS,
    show_default=True,
    metavar="N",
    help="Rounds of hashing; more make each guess of the password and each login slower.",
)
@click.option(
    "--to",
    "target",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    help="Write the user's settings for clients to this directory. The password is then random, "
    "unless you give --password-file.",
)
@click.option("--acls-of", "model", metavar="USER", help="Also give it the ACLs of this user.")
@click.option(
    "--cluster-secret-file",
    metavar="FILE",
    help="Log in with the secret of the nodes, if no super user can log in any more.",
)
@command.output_option
@command.cluster_options
def add(
    name: str,
    password_file: BinaryIO | None,
    mechanism: str | None,
    iterations: int,
    target: Path | None,
    model: str | None,
    cluster_secret_file: str | None,
    output: str,
    bootstrap: command.Bootstrap,
) -> None:
    """Add the user NAME, or change its password.

    \b
    Examples:
      minikafka user add alice
      minikafka user add billing --password-file billing.password
      minikafka user add shop-2 --acls-of shop --to shop
    """
    if click.get_current_context().args:  # Click's own message would repeat the password.
        raise click.UsageError(
            "a password cannot be an argument: use the prompt or --password-file"
        )
    check_name(name)
    files = UserFiles(target, name, mechanism, bootstrap) if target else None
    if cluster_secret_file is not None:
        bootstrap = as_node(bootstrap, cluster_secret_file)
    is_random = files and not password_file
    password = secrets.token_hex(PASSWORD_BYTES) if is_random else _ask_password(password_file)
    mechanisms = [mechanism] if mechanism else None

    async def save(admin: AdminClient) -> bool:
        acls = [] if model is None else await _acls_of(admin, model)
        existed = await _exists(admin, name)
        if files:
            files.prepare()  # A random password that cannot be saved would be lost.
        if acls:
            await admin.create_acls([each._replace(principal=f"User:{name}") for each in acls])
        await admin.set_user(name, password, mechanisms=mechanisms, iterations=iterations)
        if files:
            files.write(password)
        return existed

    if command.ask(bootstrap, save):
        click.echo(
            f"warning: user {name} existed. Its running clients fail at their next connection, "
            "such as after the restart of a node: restart them with the new password now",
            err=True,
        )
    show_done(output, "user", "saved", [name])


async def _exists(admin: AdminClient, name: str) -> bool:
    with suppress(KafkaError):  # If the cluster does not tell, `set_user` reports what matters.
        return name in await admin.describe_users([name])
    return False


async def _acls_of(admin: AdminClient, name: str) -> list[Acl]:
    acls = await admin.describe_acls(AclFilter(principal=f"User:{name}"))
    if not acls:
        raise Failure(f"--acls-of: user {name!r} has no ACLs; `minikafka acl list` shows all")
    return acls


@user.command("list")
@command.output_option
@command.cluster_options
def list_(output: str, bootstrap: command.Bootstrap) -> None:
    """List the users with their mechanisms.

    \b
    Example:
      minikafka user list
    """
    users = command.ask(bootstrap, lambda admin: admin.describe_users())
    rows = [(name, *each) for name, credentials in users.items() for each in credentials.items()]
    show(output, ("user", "mechanism", "iterations"), rows)


@user.command()
@click.argument("names", nargs=-1, required=True)
@command.output_option
@command.cluster_options
def delete(names: tuple[str, ...], output: str, bootstrap: command.Bootstrap) -> None:
    """Delete users; their ACLs stay.

    A minikafka cluster closes their connections, and refuses to delete its last super user.

    \b
    Example:
      minikafka user delete alice
    """
    for name in names:
        check_name(name)
    command.run(_delete(bootstrap, names, output))


async def _delete(bootstrap: command.Bootstrap, names: tuple[str, ...], output: str) -> None:
    async with await command.connect_admin(bootstrap) as admin:
        for name in dict.fromkeys(names):
            await admin.delete_user(name)
            show_done(output, "user", "deleted", [name])


def check_name(name: str) -> None:
    """Raise click.BadParameter for a name that is empty, as "$UNSET" is, or cannot be sent."""
    if not name or not name.isprintable() or len(name) > MAX_NAME_CHARACTERS:
        raise click.BadParameter(
            f"a name must have 1 to {MAX_NAME_CHARACTERS} printable characters, not {name[:80]!r}"
        )


def _ask_password(file: BinaryIO | None) -> str:
    if file is None and is_terminal(sys.stdin):
        return click.prompt("Password", hide_input=True, confirmation_prompt=True, err=True)
    source = "stdin" if file is None else file.name
    try:
        return read_password((file or sys.stdin.buffer).read(MAX_FILE_BYTES + 1))
    except ValueError as error:
        raise click.UsageError(f"cannot read a password from {source}: {error}") from None


def read_password(content: bytes) -> str:
    """Return the password in a text file; raises ValueError, whose message does not quote it."""
    if len(content) > MAX_FILE_BYTES:
        raise ValueError(f"it has more than {MAX_FILE_BYTES} bytes")
    lines = [each for each in decode(content, "it").split("\n") if each.strip()]
    if len(lines) != 1:
        raise ValueError(f"it must have one line, but has {len(lines)}")
    if lines[0] != lines[0].strip():
        raise ValueError("the line begins or ends with white space; remove it")
    if is_placeholder(lines[0]):
        raise ValueError("the line is a placeholder; write the password itself")
    return lines[0]
