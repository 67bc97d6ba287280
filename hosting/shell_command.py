"""Builds the commands that messages suggest.

Any client can choose the name of a group, and an operator pastes the command into a shell. So a
name or a path must stay one argument, and must not be taken for an option.
"""

from collections.abc import Iterable

from .system.terminal import shell_join


def shell_command(start: str, *arguments: object, options: Iterable[object] = ()) -> str:
    """Return a command as the user must type it; `start` has its fixed words.

    `shell_command("minikafka group delete", "a;b")` is `minikafka group delete 'a;b'`.
    """
    names, flags = [*map(str, arguments)], [*map(str, options)]
    has_dash = any(each.startswith("-") for each in names)
    return shell_join([*start.split(), *([*flags, "--", *names] if has_dash else names + flags)])
