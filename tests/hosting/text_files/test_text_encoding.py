"""Every reader of a user's file accepts the same encodings, and names the remedy for others."""

import codecs
import tracemalloc
from pathlib import Path

import click
import pytest

from minikafka.broker.config.options import ConfigError
from minikafka.broker.security.users import read_name_and_password
from minikafka.cli.admin.user import read_password
from minikafka.cli.container import security, start
from minikafka.cli.inspect import check
from minikafka.cli.node.node_options import read_file, read_kafka_file
from minikafka.client.options.config_file import read_settings
from minikafka.hosting.text_files.pem import read_pem
from minikafka.hosting.text_files.placeholders import resolve
from minikafka.hosting.text_files.text_encoding import decode, decode_chunks
from minikafka.registry import schema_file


def placeholder(text: str) -> str:
    return resolve("a", {"a": text})


READERS = {
    "client": (read_settings, "# é\nsasl.username=é\n", {"sasl.username": "é"}),
    "node": (lambda path: read_kafka_file(path, print), "# é\nnode.id=2\n", {"node.id": "2"}),
    "TOML": (read_file, '# é\na="é"\n', {"a": "é"}),
    "container": (lambda path: start._read_mounted(Path(path)), "a=é\nb=", {"a": "é", "b": ""}),
    "container's secret": (lambda path: security._read(Path(path), "A"), "é\n", "é\n"),
    "file provider": (lambda path: placeholder(f"${{file:{path}:a}}"), "a=é\nb=", "é"),
    "directory provider": (lambda path: placeholder(f"${{dir:.:{path}}}"), "é\n", "é"),
    "password": (lambda path: read_password(Path(path).read_bytes()), "é\n", "é"),
    "first user": (read_name_and_password, "a:é\n", ("a", "é")),
    "certificate": (read_pem, "subject=é\n", "subject=é\n"),
    "schema": (
        lambda path: schema_file.read(Path(path)).text,
        '{"title":\n"é"}',
        '{"title":\n"é"}',
    ),
    "history": (lambda path: [*check._lines(Path(path))], "é\u2028\nb", ["é\u2028", "b"]),
}


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("reader", READERS)
def test_a_file_is_read_as_editors_and_shells_save_it(reader: str):
    read, text, expected = READERS[reader]
    for mark, encoding, line_end in (
        (b"", "utf-8", "\n"),
        (b"", "utf-8", "\r"),
        (codecs.BOM_UTF8, "utf-8", "\r\n"),
        (codecs.BOM_UTF16_LE, "utf-16le", "\r\n"),
        (codecs.BOM_UTF16_BE, "utf-16be", "\n"),
    ):
        Path("saved").write_bytes(mark + text.replace("\n", line_end).encode(encoding))
        assert read("saved") == expected


@pytest.mark.parametrize("reader", READERS)
def test_another_encoding_is_refused_with_the_remedy(reader: str):
    read, text, _ = READERS[reader]
    for data in (
        text.encode("latin-1", "replace"),
        text.encode("ascii", "replace").decode().encode("utf-16le"),  # It is valid UTF-8 too.
        text.encode("utf-16")[:-1],
        text.encode("utf-32"),
    ):
        Path("saved").write_bytes(data)
        errors = ValueError, ConfigError, click.ClickException
        with pytest.raises(errors, match="save it as UTF-8") as refused:
            read("saved")
        # The callers of the others add the path, except for the secret, whose path may be one.
        if reader not in ("password", "schema", "container's secret"):
            assert "saved is not" in str(refused.value)


def test_a_history_is_not_held_in_memory():
    Path("saved").write_bytes(b"%b\n" % (b"x" * 4000) * 1000)
    decode(b"", "nothing")  # It imports a library.
    tracemalloc.start()
    try:
        assert sum(len(line) == 4000 for line in check._lines(Path("saved"))) == 1000
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 1_000_000


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("text", ["", "a", "é\r\n😀\r\r\n\r"])
def test_a_chunk_may_end_within_a_mark_a_character_or_a_line_end(encoding: str, text: str):
    chunks = [bytes([each]) for each in text.encode(encoding)]
    assert "".join(decode_chunks(chunks, "it")) == text.replace("\r\n", "\n").replace("\r", "\n")
