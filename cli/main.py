"""The command `minikafka`: imports the module of a command, runs it, and prints errors.

    minikafka serve ...   ->  COMMANDS["serve"]  ->  cli/node/serve.py  ->  its command `serve`

The module of a command is imported only when the command runs, because imports take most of the
start-up time: a node must not load the client, and this file imports nothing large but click.
`minikafka --help` is the exception: it imports every module to print a line about each command.

Data goes to stdout, everything else to stderr. failure.py lists the exit statuses.
"""

import atexit
import errno
import gc
import importlib
import os
import sys
from collections.abc import Sequence
from typing import Final

import click

from ..hosting.system.first_process import leave_first_process
from ..hosting.system.terminal import is_broken_pipe, prepare_streams
from .failure import DONE, INTERRUPTED, Failure

SECTIONS: Final = {
    "Start brokers": {
        "serve": "node.serve",
        "cluster": "node.cluster",
        "run": "node.run",
        "registry": "node.registry",
    },
    "Topics and records": {
        "topic": "admin.topic",
        "produce": "records.produce",
        "consume": "records.consume",
        "group": "admin.group",
        "transaction": "admin.transaction",
    },
    "Task queues": {
        "worker": "work.worker",
        "queue": "work.queue",
        "dead-letters": "work.dead_letters",
    },
    "Inspect a cluster": {
        "cluster-info": "inspect.cluster_info",
        "events": "inspect.events",
        "ui": "inspect.ui",
        "doctor": "inspect.doctor",
        "config": "inspect.config",
        "api": "inspect.api",
    },
    "Security": {
        "user": "admin.user",
        "acl": "admin.acl",
        "certificate": "node.certificate",
        "authority": "node.authority",
    },
    "Maintenance": {
        "log": "log.log",
        "remove-broker": "admin.remove_broker",
        "add-voters": "node.add_voters",
        "mark-restored": "node.mark_restored",
        "recover-quorum": "node.recover_quorum",
    },
    "Learn and measure": {
        "tutorial": "tutorial",
        "demo": "demo.demo",
        "lab": "lab.lab",
        "bench": "records.bench",
        "check": "inspect.check",
    },
}
"""The commands under each heading of `minikafka --help`."""
COMMANDS: Final = {name: module for each in SECTIONS.values() for name, module in each.items()}
"""The module of each command; it defines a function with the last part of the module's name."""
FAMILIAR_COMMANDS: Final = {
    "help": "--help",
    "version": "--version",
    **dict.fromkeys(("start", "server", "broker"), "serve"),
    **dict.fromkeys(("status", "info"), "cluster-info"),
    **dict.fromkeys(("send", "write"), "produce"),
    "read": "consume",
    **{name: f"topic {name}" for name in ("create", "list", "describe", "delete")},
}
"""Commands that newcomers try, and the ones that they need."""
COMPLETION_VARIABLE: Final = "_MINIKAFKA_COMPLETE"
OBJECTS_PER_COLLECTION: Final = 100_000
"""With Python's default, `consume` spends a quarter of its time in the garbage collector."""
DISK_ERRORS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO)
"""Errors of a write to stdout when the disk is full or broken."""


class LazyGroup(click.Group):
    """A group that imports the module of a command when the command is needed."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands, in the order of COMMANDS."""
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the command with this name, or None."""
        module_name = COMMANDS.get(cmd_name)
        if module_name is None:
            return None
        module = importlib.import_module(f".{module_name}", __package__)
        return getattr(module, module_name.rpartition(".")[2])

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands under their headings, with all summaries in one column."""
        width = max(map(len, COMMANDS))
        for heading, names in SECTIONS.items():
            rows = [
                (name.ljust(width), command.get_short_help_str(formatter.width - 6 - width))
                for name in names
                if (command := self.get_command(ctx, name))
            ]
            with formatter.section(heading):
                formatter.write_dl(rows)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command for the first argument; suggest one if it does not exist."""
        name = args[0]
        if name in COMMANDS or name.startswith("-"):
            return super().resolve_command(ctx, args)
        import difflib  # Not at the top: the import takes a tenth of the start-up time.

        from .terminal.familiar_tools import advice_for

        if advice := advice_for(name, args[1:]):
            raise click.UsageError(f"{name!r} is a script of Apache Kafka. {advice}")
        if name == "stop":
            raise click.UsageError(
                "No such command 'stop'. To stop a broker, press Ctrl-C in its terminal"
            )
        nearest = difflib.get_close_matches(name, COMMANDS, n=1)
        if name in FAMILIAR_COMMANDS:
            nearest = [FAMILIAR_COMMANDS[name]]
        elif args[1:2] == ["topic"]:  # `alter topic` for `topic alter`
            nearest = [f"topic {name}"]
        suggestion = f" Did you mean {nearest[0]!r}?" if nearest else ""
        raise click.UsageError(f"No such command {name!r}.{suggestion}", ctx)

    def invoke(self, ctx: click.Context) -> int:
        """Run the command and return its exit status.

        Click would use other statuses after Ctrl-C, a closed pipe or a full disk.
        """
        try:
            status = super().invoke(ctx)
            sys.stdout.flush()
        except OSError as error:
            if is_broken_pipe(error):
                _discard_stdout()
                return DONE
            if error.errno not in DISK_ERRORS or error.filename is not None:
                raise
            _discard_stdout()
            raise Failure(f"cannot write to stdout: {error.strerror}") from error
        except KeyboardInterrupt:
            return INTERRUPTED
        except click.BadOptionUsage as error:
            name = ctx.invoked_subcommand
            command = self.get_command(ctx, name) if name else None
            if error.ctx is None and command is not None:
                error.ctx = click.Context(command, ctx, name)
            raise
        return status if isinstance(status, int) else DONE


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="minikafka", message="minikafka %(version)s")
def cli() -> None:
    """A message broker that speaks Apache Kafka's protocol, and its tools.

    `minikafka COMMAND --help` describes a command. The commands for records, topics, groups and
    transactions work with any Kafka cluster; -b or MINIKAFKA_BOOTSTRAP sets its address.

    \b
    Example:
      minikafka serve                                   in one terminal
      echo hello | minikafka produce greetings          in another one
      minikafka consume greetings --exit-at-end
    """


def main(arguments: Sequence[str] | None = None, run_node: object = None) -> None:
    """Run the command line and exit with its status."""
    name = next(iter(arguments or sys.argv[1:]), "")
    if name == "worker":
        leave_first_process()
    elif name in SECTIONS["Topics and records"]:
        gc.set_threshold(OBJECTS_PER_COLLECTION)
        # Python's last collections would visit every module, for a third of a short command's time.
        # These commands close their files and clients themselves, and run no code of the user.
        atexit.register(gc.freeze)
    prepare_streams()
    sys.exit(run(arguments, run_node))


def run(arguments: Sequence[str] | None = None, run_node: object = None) -> int:
    """Run the command line and return its exit status; an error is one sentence on stderr.

    Tests pass `run_node`, which replaces `broker/node/node_process.py::run` in `minikafka serve`.
    """
    try:
        if os.environ.get(COMPLETION_VARIABLE):
            from .terminal.shells import answer

            click.echo(answer(cli, COMPLETION_VARIABLE).encode())
            return DONE
        # On Windows, click would replace an argument such as "*" by the names of files.
        return cli.main(
            arguments, "minikafka", standalone_mode=False, windows_expand_args=False, obj=run_node
        )
    except click.exceptions.NoArgsIsHelpError as error:
        click.echo(error.format_message(), err=True)
        return error.exit_code
    except click.ClickException as error:
        click.echo(f"minikafka: {_sentence(error)}", err=True)
        return error.exit_code
    except click.Abort:
        return INTERRUPTED


def _sentence(error: click.ClickException) -> str:
    """Return the error on one line, with a pointer to --help after wrong usage."""
    if isinstance(error, Failure) or not isinstance(error, click.UsageError):
        return " ".join(error.format_message().split())
    from .terminal.usage import sentence  # Not at the top: a correct command does not need it.

    return sentence(error)


def _discard_stdout() -> None:
    """Redirect stdout to /dev/null, so that the interpreter's last flush succeeds."""
    null_device = os.open(os.devnull, os.O_WRONLY)
    os.dup2(null_device, sys.stdout.fileno())
    os.close(null_device)


if __name__ == "__main__":
    main()
