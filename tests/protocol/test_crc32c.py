"""Tests the checksum with published values, and that the module loads quickly."""

import subprocess
import sys

import google_crc32c
import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.protocol.crc32c import completion, crc32c


@pytest.mark.parametrize(
    ("data", "checksum"),
    [
        (b"", 0),
        (b"123456789", 0xE3069283),
        (bytes(32), 0x8A9136AA),
        (b"\xff" * 32, 0x62A8AB43),
        (bytes(range(32)), 0x46DD794E),
    ],
)
def test_values_of_rfc_3720(data, checksum):
    assert crc32c(data) == checksum


@given(st.binary(), st.binary())
def test_a_checksum_can_be_continued_and_equals_another_implementation(head, tail):
    checksum = crc32c(memoryview(bytearray(head + tail)))
    assert checksum == crc32c(tail, crc32c(head)) == google_crc32c.value(head + tail)


@pytest.mark.slow
def test_import_does_not_load_the_metadata_of_packages():
    code = "import sys, minikafka.protocol.crc32c; sys.exit('importlib.metadata' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


@pytest.mark.slow
def test_the_package_is_imported_if_the_extension_module_is_not_found():
    code = (
        "import sys, crc32c\n"
        "crc32c.__spec__.submodule_search_locations = []\n"
        "from minikafka.protocol.crc32c import crc32c\n"
        "sys.exit(crc32c(b'123456789') != 0xE3069283)\n"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


@given(st.binary(), st.binary(min_size=4, max_size=4))
def test_the_checksum_gives_the_last_four_bytes(data, ending):
    assert completion(data, crc32c(data + ending)) == ending
