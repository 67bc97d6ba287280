"""A suggested command has each name as one argument, in the shells that users paste it into."""

import shutil
import subprocess

import pytest

from minikafka.cli.failure import Failure
from minikafka.hosting.shell_command import shell_command

pytestmark = pytest.mark.posix

NAMES = [
    *("plain", "", "a b", "a   b", "한글", "*", "~", "=ls", "%self", "{a,b}", "#", "!!"),
    *("a;echo b", "$(echo a)", "`echo a`", "it's", '"', "a\\", "\\';echo a;'", "\\\\"),
]
INVISIBLE = ["a\nb", "\x1b[2J", "a\tb\u00a0"]


@pytest.mark.parametrize("shell", ["sh", "bash", "zsh", "fish"])
def test_the_shell_passes_the_names_in_a_message_unchanged(shell: str, tmp_path):
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    names = NAMES + INVISIBLE if shell in ("bash", "zsh") else NAMES
    shown = Failure(shell_command("printf", "%s|", *names)).format_message()
    output = subprocess.check_output([shell, "-c", shown], cwd=tmp_path, encoding="utf-8")
    assert output.split("|")[:-1] == names


def test_a_name_is_not_taken_for_an_option():
    options = "--to", "end"
    assert shell_command("reset it", "a", options=options) == "reset it a --to end"
    assert shell_command("reset it", "--all", options=options) == "reset it --to end -- --all"
