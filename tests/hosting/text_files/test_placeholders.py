"""Placeholders are replaced or refused in every source of options, and never taken literally."""

from pathlib import Path

import click
import pytest

from minikafka import read_client_config
from minikafka.broker.config.options import ConfigError
from minikafka.broker.security.users import read_name_and_password
from minikafka.cli.admin.user import read_password
from minikafka.cli.container.security import with_secrets
from minikafka.cli.node.node_options import build_config
from minikafka.hosting.text_files.placeholders import MAX_FILE_BYTES, resolve_all

CLASSES = "org.apache.kafka.common.config.provider"
MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"


@pytest.fixture(autouse=True)
def secrets(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SECRET", "s3cret")
    Path("secrets").write_text("ops=s3cret\r\nnested=${env:SECRET}\r\n", "utf-16")
    Path("ops").write_text("s3cret\n")


@pytest.mark.parametrize(
    "text", ["${file:secrets:ops}", "${env:SECRET}", "${directory:.:ops}", "${vault:secrets:ops}"]
)
def test_each_provider_gives_the_secret(text: str):
    options = {
        "config.providers": "vault",
        "config.providers.vault.class": f"{CLASSES}.FileConfigProvider",
        "config.providers.vault.param.allowed.paths": "/nowhere, .",
        "password": f"<{text}{text}>",
    }
    assert resolve_all(options) == {"password": "<s3crets3cret>"}


def test_a_file_above_the_limit_is_refused_not_cut():
    Path("large").write_bytes(b"x" * (MAX_FILE_BYTES + 1))
    with pytest.raises(ValueError, match="large"):
        resolve_all({"password": "${directory:.:large}"})


def test_other_text_and_the_text_of_a_secret_stay():
    options = {"password": "a${b}$c{d:e}", "rules": "${name}", "b": "${file:secrets:nested}"}
    assert resolve_all(options) == options | {"b": "${env:SECRET}"}


@pytest.mark.parametrize(
    ("text", "provider"),
    [
        ("${file:secrets:other}", {}),
        ("${file:missing:ops}", {}),
        ("${file:secrets}", {}),
        ("${directory:.:../ops}", {}),
        ("${env:NOT_SET_ANYWHERE}", {}),
        ("${vault:path:key}", {}),
        ("${SECRET}", {}),
        ('user_ops="${SECRET}";', {}),
        ("${env:SECRET}", {"env.class": "com.example.Vault"}),
        ("${env:SECRET}", {"env.param.allowlist.pattern": "KAFKA_.*"}),
        ("${env:SECRET}", {"env.param.allowlist.pattern": "("}),
        ("${file:secrets:ops}", {"file.param.allowed.paths": "secret"}),
    ],
)
def test_a_placeholder_without_a_value_is_an_error_that_names_the_option(text: str, provider):
    options = {f"config.providers.{name}": value for name, value in provider.items()}
    with pytest.raises(ValueError, match=r"sasl\.jaas\.config") as caught:
        resolve_all(options | {"sasl.jaas.config": text})
    assert "s3cret" not in str(caught.value)


@pytest.mark.parametrize("source", ["node.properties", "node.toml", "variable", "argument"])
def test_all_sources_of_a_node_have_placeholders(source: str):
    def password(text: str) -> str:
        Path("node.properties").write_text(f"config.providers=env\nssl.key.password={text}")
        Path("node.toml").write_text(f'ssl.key.password = "{text}"')
        arguments = {"ssl.key.password": text} if source == "argument" else {}
        variables = {"MINIKAFKA_SSL_KEY_PASSWORD": text} if source == "variable" else {}
        file = source if "." in source else None
        return build_config(arguments, variables, file, pytest.fail).ssl_key_password.text

    assert password("${env:SECRET}") == "s3cret"
    with pytest.raises(click.UsageError):
        password("${vault:a:b}")


def test_a_client_resolves_only_what_it_uses():
    Path("client").write_text("sasl.password=${file:secrets:ops}\nbasic.auth.user.info=${vault:a}")
    assert read_client_config("client") == {"sasl.password": "s3cret"}


def test_the_container_checks_the_resolved_login_module_and_stores_no_secret(monkeypatch):
    properties = {"listeners": "SASL_PLAINTEXT://:9092", "sasl.jaas.config": "${env:SECRET}"}
    with pytest.raises(ConfigError):
        with_secrets(properties, "", Path())
    monkeypatch.setenv("SECRET", f'{MODULE} required user_ops="s3cret";')
    assert with_secrets(properties, "", Path()) == properties


def test_a_file_with_a_password_has_no_placeholder():
    Path("first-user").write_text("admin:${env:SECRET}\n")
    with pytest.raises(ConfigError):
        read_name_and_password("first-user")
    with pytest.raises(ValueError, match="placeholder"):
        read_password(b"${env:SECRET}\n")
