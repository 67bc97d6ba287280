"""The logging of the worker command, beside the set-up of the handler's module."""

import json
import logging
import logging.config

import pytest

from minikafka.tasks.service.logs import logging_around_import

log = logging.getLogger("minikafka.worker")


@pytest.fixture
def lines(capsys, monkeypatch):
    """Return the lines on stderr of a new process that imports a module, and logs twice."""
    loggers = [each for each in logging.root.manager.loggerDict.values() if hasattr(each, "level")]
    for each in loggers:
        monkeypatch.setattr(each, "disabled", False)
        monkeypatch.setattr(each, "handlers", [])  # Nodes of other tests have added some.
    level = logging.root.level

    def lines(module, log_format=None, log_level=None) -> list[str]:
        with monkeypatch.context() as patch:
            patch.setattr(logging.root, "handlers", [])
            patch.setattr(logging, "shutdown", lambda handlers: None)  # These are pytest's.
            with logging_around_import(log_format, log_level):
                module()
            log.info("started")
            log.error("failed")
        return capsys.readouterr().err.splitlines()

    yield lines
    logging.root.setLevel(level)


def basic_config() -> None:
    logging.basicConfig(format="own %(message)s", level="ERROR")


def dict_config() -> None:
    handlers = {"own": {"class": "logging.StreamHandler"}}
    logging.config.dictConfig({"version": 1, "handlers": handlers, "root": {"handlers": ["own"]}})


def test_without_a_set_up_the_command_logs_even_during_the_import(lines):
    found = lines(lambda: log.info("importing"))
    assert [line.split()[2::2] for line in found] == [
        ["INFO", "importing"],
        ["INFO", "started"],
        ["ERROR", "failed"],
    ]


def test_the_set_up_of_the_module_gets_the_lines_of_the_worker(lines):
    assert lines(basic_config) == ["own failed"]
    assert lines(dict_config) == ["started", "failed"]


def test_options_win_over_basic_config(lines):
    assert lines(basic_config, log_level="info") == ["own started", "own failed"]
    found = lines(basic_config, log_format="json")
    assert [json.loads(line)["message"] for line in found] == ["started", "failed"]
