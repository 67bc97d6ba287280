"""The archive that a browser downloads has the modules that the scenes import."""

import subprocess
import sys

import pytest

from minikafka.docs.website.scenes.build import _sources

pytestmark = pytest.mark.slow

IMPORTED = """
import sys, minikafka.docs.website.scenes.server
print(*(each for each in sys.modules if each.startswith("minikafka")))
"""


def test_the_archive_has_each_module_of_the_server():
    imported = subprocess.check_output([sys.executable, "-c", IMPORTED], text=True).split()
    files = (name.removesuffix(".py").removesuffix("/__init__") for _, name in _sources())
    assert {*imported} - {each.replace("/", ".") for each in files} == set()
