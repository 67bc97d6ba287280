"""The options for TLS and SASL: where they apply, their errors, and their secrets."""

import logging

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12

from minikafka.broker.config.addresses import check_listeners, secure_listeners
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.security.exposure import check_exposure
from minikafka.broker.security.listeners import listener_security
from minikafka.cli.node.node_options import build_config
from minikafka.protocol.api.describe_configs import (
    ConfigResourceType,
    DescribeConfigsRequest,
    DescribeConfigsResource,
)
from minikafka.protocol.api.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.protocol.errors import ErrorCode

from ...support.certificates import authority_pem, identity
from .secured import secured

CHAIN, KEY = identity()
LOCKED_CHAIN, LOCKED_KEY = identity(password="s3cret")
JAAS = 'PlainLoginModule required user_bob="s3cret";'
INLINE = {
    "ssl.keystore.location": "",
    "ssl.keystore.certificate.chain": LOCKED_CHAIN.replace("\n", " "),
    "ssl.keystore.key": LOCKED_KEY.replace("\n", "\\n"),
    "ssl.key.password": "s3cret",
}


def store_of_pkcs12() -> bytes:
    key = serialization.load_pem_private_key(KEY.encode(), None)
    certificate = x509.load_pem_x509_certificate(CHAIN.encode())
    return pkcs12.serialize_key_and_certificates(
        b"a", key, certificate, None, serialization.NoEncryption()
    )


@pytest.mark.parametrize(
    ("content", "options", "named"),
    [
        (None, {}, "cannot read .*store"),
        (b"\xfe\xed\xfe\xed\0\0\0\2", {"ssl.keystore.type": "JKS"}, "keytool -importkeystore"),
        (store_of_pkcs12(), {}, "openssl pkcs12 -in .*store"),
        (CHAIN, {}, "store.*PRIVATE KEY"),
        (CHAIN + identity()[1], {}, "store.*does not belong"),
        ("".join(identity(expired=True)), {}, "store expired on 2020-01-01"),
        (LOCKED_CHAIN + LOCKED_KEY, {}, "store is encrypted"),
        (LOCKED_CHAIN + LOCKED_KEY, {"ssl.key.password": "no s3cret"}, "store.*password"),
        (CHAIN + KEY, {"ssl.keystore.location": ""}, r"ssl\.keystore\.location"),
        (CHAIN + KEY, {"ssl.keystore.key": KEY}, r"ssl\.keystore\.key"),
        (CHAIN + KEY, {"ssl.keystore.type": "JKS"}, r"ssl\.keystore\.type"),
        (CHAIN + KEY, {"listener.name.sasl_ssl.ssl.client.auth": "required"}, "truststore"),
        (CHAIN + KEY, {"ssl.truststore.certificates": CHAIN.replace("M", "")}, "truststore"),
        (CHAIN + KEY, {"ssl.enabled.protocols": "TLSv1.1"}, r"ssl\.enabled\.protocols"),
        (CHAIN + KEY, {"ssl.principal.mapping.rules": "RULE:(/x/"}, r"mapping\.rules"),
        (CHAIN + KEY, {"sasl.enabled.mechanisms": "PLAIN,GSSAPI"}, "GSSAPI"),
        (CHAIN + KEY, {"sasl.enabled.mechanisms": ""}, r"sasl\.enabled\.mechanisms"),
        (CHAIN + KEY, {"sasl.enabled.mechanisms": "PLAIN", "sasl.jaas.config": "s3cret"}, "jaas"),
    ],
    ids=lambda value: value if isinstance(value, str) and len(value) < 40 else "",
)
def test_an_unusable_listener_is_one_error_without_secrets(tmp_path, content, options, named):
    store = tmp_path / "store"
    if content is not None:
        store.write_bytes(content.encode() if isinstance(content, str) else content)
    config = BrokerConfig.parse({"ssl.keystore.location": str(store)} | options)
    with pytest.raises(ConfigError, match=named) as caught:
        listener_security(config, "SASL_SSL")
    message = str(caught.value).replace(str(tmp_path), "")
    assert "\n" not in message
    assert "s3cret" not in message


def test_every_source_sets_options_of_a_listener_and_the_most_specific_counts(tmp_path):
    general = {"connections.max.reauth.ms": "1"}
    texts = {
        "toml": "[listener.name.sasl_ssl]\nconnections.max.reauth.ms = 2\n"
        "scram-sha-256.connections.max.reauth.ms = 3",
        "properties": "listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms=3\n"
        "listener.name.sasl_ssl.connections.max.reauth.ms=2",
    }
    variables = {
        "MINIKAFKA_LISTENER_NAME_SASL_SSL_SCRAM_SHA_256_CONNECTIONS_MAX_REAUTH_MS": "3",
        "MINIKAFKA_LISTENER_NAME_SASL_SSL_CONNECTIONS_MAX_REAUTH_MS": "2",
    }
    configs = [build_config(general, variables, None)]
    for suffix, text in texts.items():
        (tmp_path / f"node.{suffix}").write_text(text)
        configs.append(build_config(general, {}, str(tmp_path / f"node.{suffix}")))
    places = [("SASL", "PLAIN"), ("SASL_SSL", "PLAIN"), ("SASL_SSL", "SCRAM-SHA-256")]
    for config in configs:
        assert [config.of_listener(*each).connections_max_reauth_ms for each in places] == [1, 2, 3]


def test_the_command_line_overrides_a_variable_for_the_same_listener():
    variable = {"MINIKAFKA_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH": "none"}
    config = build_config({"listener.name.sasl_ssl.ssl.client.auth": "required"}, variable, None)
    assert config.of_listener("SASL_SSL").ssl_client_auth == "required"


def test_a_harmless_option_for_an_unknown_listener_gets_a_warning(caplog):
    check_listeners(BrokerConfig.parse({"listener.name.typo.ssl.client.auth": "none"}))
    assert "listener.name.typo.ssl.client.auth" in caplog.text


@pytest.mark.parametrize(
    ("option", "value"),
    [
        ("ssl.keystore.location", "file"),
        ("ssl.keystore.key", "secret"),
        ("ssl.client.auth", "required"),
        ("sasl.first.user.file", "file"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.client.ssl.client.auth", "required"),
        ("listener.name.client.plain.sasl.jaas.config", "secret"),
    ],
)
def test_security_that_no_listener_uses_is_refused(option, value):
    def check(mapped: str) -> None:
        options = {"listeners": "CLIENT://:1", "listener.security.protocol.map": mapped}
        check_listeners(BrokerConfig.parse(options | {option: value}))

    check("CLIENT:SASL_SSL")
    with pytest.raises(ConfigError, match=f"{option}.*give a listener.*or remove"):
        check("CLIENTS:SASL_SSL")


def test_security_for_an_unknown_listener_is_refused():
    options = {"listeners": "SSL://:1", "listener.name.typo.ssl.client.auth": "required"}
    with pytest.raises(ConfigError, match="typo"):
        check_listeners(BrokerConfig.parse(options))


def test_metrics_for_other_machines_open_no_other_port():
    options = {"metrics": "0.0.0.0:9404", "insecure.metrics": "true"}
    check_exposure(BrokerConfig.parse(options))
    with pytest.raises(ConfigError):
        check_exposure(BrokerConfig.parse(options | {"listen": "0.0.0.0:9092"}))


def test_the_only_listener_takes_the_protocol_between_brokers():
    assert secure_listeners(BrokerConfig(security_inter_broker_protocol="SSL")) == ["SSL"]


@pytest.mark.parametrize(
    ("protocol", "options", "is_safe"),
    [
        ("SASL_SSL", {}, True),
        ("SSL", {"ssl.client.auth": "required"}, True),
        ("SSL", {"ssl.client.auth": "requested"}, False),
        ("SASL_PLAINTEXT", {}, False),
        ("SASL_PLAINTEXT", {"sasl.enabled.mechanisms": "PLAIN"}, False),
    ],
)
def test_other_machines_need_tls_and_authentication(protocol, options, is_safe, caplog):
    options = options | {
        "listeners": f"{protocol}://:9092,C://127.0.0.1:9093",
        "controller.listener.names": "C",
    }
    check_exposure(BrokerConfig.parse(options | {"insecure.listen": str(not is_safe)}))
    assert bool(caplog.records) != is_safe
    if not is_safe:
        with pytest.raises(ConfigError, match="--insecure-listen"):
            check_exposure(BrokerConfig.parse(options))


@pytest.mark.asyncio
async def test_secrets_are_neither_shown_nor_changed(tmp_path, caplog):
    caplog.set_level(logging.DEBUG)
    secrets = INLINE | {
        "listener.name.sasl_ssl.plain.sasl.jaas.config": JAAS,
        "ssl.truststore.location": "",
        "ssl.truststore.certificates": authority_pem(),
        "ssl.keystore.password": "s3cret",
    }
    broker = {"resource_type": ConfigResourceType.BROKER, "resource_name": "1"}
    async with secured(tmp_path, secrets) as node:
        client = await node.logged_in()
        resource = DescribeConfigsResource(**broker, configuration_keys=None)
        request = DescribeConfigsRequest(resources=[resource], include_synonyms=True)
        entries = {each.name: each for each in (await client.call(request)).results[0].configs}
        shown = [entries, node.node.config, node.node.config.texts_set(), node.node.events.__dict__]
        for name, text in secrets.items():
            assert (entries[name].value, entries[name].is_sensitive) == (
                None if text else "",
                bool(text),
            )
            change = AlterableConfig(name=name, config_operation=0, value="s3cret")
            resources = [AlterConfigsResource(**broker, configs=[change])]
            request = IncrementalAlterConfigsRequest(resources=resources, validate_only=False)
            shown.append((await client.call(request)).responses[0])
            assert shown[-1].error_code == ErrorCode.INVALID_REQUEST
    assert "SASL_SSL:SASL_SSL" in entries["listener.security.protocol.map"].value
    for secret in ("s3cret", LOCKED_KEY.splitlines()[1]):
        assert secret not in repr(shown) + caplog.text
