"""Answers the Tab key of bash, zsh and fish, so that a completed name is one argument.

Click's script for zsh quotes what it inserts. That for bash does not, and that for fish cuts a name
at a comma, so these two are replaced.
"""

import os
import re
import shlex
from contextlib import suppress
from typing import Final

import click
from click.shell_completion import (
    BashComplete,
    CompletionItem,
    FishComplete,
    ShellComplete,
    ZshComplete,
)

_CURSOR: Final = "\0"
_SPECIAL: Final = re.compile(r"[^\w.,:/@+=-]")
_SPECIAL_IN_QUOTES: Final = re.compile(r"""['"$`\\!]""")


class Bash(BashComplete):
    """Bash inserts a completion as it is, in place of the end of the word at the cursor.

    That end begins after a colon or an open quote, so each completion repeats it, and continues
    with the rest of the name.
    """

    source_template = """\
%(complete_func)s() {
    local type value
    while IFS=, read -r type value; do
        case $type in
            dir) compopt -o dirnames ;;
            file) compopt -o default ;;
            plain) COMPREPLY+=("$value") ;;
        esac
    done < <(env COMP_LINE="${COMP_LINE:0:COMP_POINT}" COMP_END="$2" \
%(complete_var)s=bash_complete "$1")
}
complete -o nosort -F %(complete_func)s %(prog_name)s
"""

    def get_completion_args(self) -> tuple[list[str], str]:
        """Return the arguments before the cursor, and the word at the cursor."""
        words, _ = _split(os.environ.get("COMP_LINE", ""))
        return words[1:-1], words[-1]

    def format_completion(self, item: CompletionItem) -> str:
        """Return the type of a completion, and the text for bash to insert."""
        words, quote = _split(os.environ.get("COMP_LINE", ""))
        word, end = words[-1], os.environ.get("COMP_END", "")
        typed = word.partition("=")[2] if word.startswith("-") and "=" in word else word
        rest = str(item.value)[len(typed) :]
        if quote != "'" and (len(end) - len(end.rstrip("\\"))) % 2:
            end = end[:-1]  # This backslash would cancel the next one.
        if quote:
            rest = _SPECIAL_IN_QUOTES.sub(rf"{quote}\\\g<0>{quote}", rest) + quote
        else:
            rest = _SPECIAL.sub(r"\\\g<0>", rest)
        return f"{item.type},{end}{rest}"


class Fish(FishComplete):
    """Fish quotes a completion itself."""

    source_template = """\
function %(complete_func)s
    env %(complete_var)s=fish_complete COMP_WORDS=(commandline -cp) COMP_CWORD=(commandline -t) \
%(prog_name)s | while read --delimiter , type value
        switch $type
            case dir; __fish_complete_directories $value
            case file; __fish_complete_path $value
            case plain; printf '%%s\\n' $value
        end
    end
end
complete --no-files --command %(prog_name)s --arguments "(%(complete_func)s)"
"""

    def format_completion(self, item: CompletionItem) -> str:
        """Return the type of a completion, its text and its description."""
        return f"{item.type},{item.value}\t{' '.join((item.help or '').split())}".rstrip("\t")


SHELLS: Final[dict[str, type[ShellComplete]]] = {"bash": Bash, "zsh": ZshComplete, "fish": Fish}


def answer(cli: click.Command, variable: str) -> str:
    """Return the script or the completions that a variable asks for; raises click.UsageError."""
    shell, _, request = os.environ[variable].partition("_")
    if shell not in SHELLS or request not in ("source", "complete"):
        raise click.UsageError(f"{variable} must be bash_source, zsh_source or fish_source")
    completion = SHELLS[shell](cli, {}, "minikafka", variable)
    return completion.source() if request == "source" else completion.complete()


def _split(line: str) -> tuple[list[str], str]:
    """Return the words of an unfinished line, and the quote that is open at its end, or ""."""
    for quote in ("", "'", '"'):
        with suppress(ValueError):
            *words, last = shlex.split(line + _CURSOR + quote)
            return [*words, last.removesuffix(_CURSOR)], quote
    raise AssertionError(line)
