"""Tests of the options for TLS and SASL, and of running clients on a secured cluster."""

import asyncio
import ssl

import pytest
import trustme
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12

from minikafka import (
    AdminClient,
    CertificateExpired,
    Cluster,
    Consumer,
    DeadLetterTopic,
    Producer,
    WrongCredentials,
    sync,
)
from minikafka.client.options.security_options import security_options_of

from ...support.certificates import authority_pem, identity, server_context
from ...support.waiting import LOOK_EVERY_S
from ...transport.secure_front import PASSWORD, USER, SecureFront

SECRET = "s3cret"
PLAIN = {
    "security_protocol": "SASL_SSL",
    "sasl_mechanism": "PLAIN",
    "sasl_plain_username": USER,
    "sasl_plain_password": SECRET,
}
TLS = {"security_protocol": "SSL"}
CERTIFICATE, KEY = identity("billing", password=SECRET)
FOR_EVER_MS = 3_600_000


@pytest.mark.long_except("Producer0", "Consumer1", "AdminClient")
@pytest.mark.parametrize(
    "client", [Producer, Consumer, AdminClient, Cluster, sync.Producer, sync.Consumer]
)
def test_each_client_takes_the_options_and_their_names_in_other_libraries(client):
    config = {"security.protocol": "sasl_ssl", "sasl.mechanisms": "PLAIN"}
    config |= {"sasl.username": USER, "sasl.password": SECRET}
    for created in (client(**PLAIN), client.from_config(config)):
        inner = getattr(created, "_asyncio_client", created)
        assert inner.connector.security_protocol == "SASL_SSL"
        assert SECRET not in repr(vars(inner)) + repr(inner.connector.login)
    with pytest.raises(TypeError, match="sasl_plain_password"):
        client(sasl_plain_pasword=SECRET)


@pytest.mark.parametrize(
    "options",
    [
        PLAIN | {"security_protocol": None},
        PLAIN | {"security_protocol": "TLS"},
        PLAIN | {"sasl_mechanism": None},
        PLAIN | {"sasl_mechanism": "GSSAPI"},
        PLAIN | {"sasl_mechanism": "OAUTHBEARER"},
        PLAIN | {"sasl_plain_username": ""},
        PLAIN | {"sasl_plain_password": f"{SECRET}\0"},
        PLAIN | {"sasl_plain_password": SECRET.encode()},
        PLAIN | {"connector": Producer().connector},
        TLS | {"ssl_context": SECRET},
        TLS | {"ssl_cafile": "missing.pem"},
        TLS | {"ssl_crlfile": "missing.pem"},
        TLS | {"ssl_ciphers": "none of them"},
        TLS | {"ssl_enabled_protocols": "TLSv1.1"},
        TLS | {"ssl_cadata": KEY},
        TLS | {"ssl_cadata": authority_pem().replace("MII", "AAA", 1)},
        TLS | {"ssl_keydata": KEY},
        TLS | {"ssl_certdata": CERTIFICATE},
        TLS | {"ssl_certdata": CERTIFICATE, "ssl_keyfile": KEY},
        TLS | {"ssl_certdata": CERTIFICATE + KEY},
        TLS | {"ssl_certdata": CERTIFICATE + KEY, "ssl_password": f"{SECRET}!"},
        TLS | {"ssl_certdata": identity()[0] + KEY, "ssl_password": SECRET},
    ],
)
def test_wrong_options_are_refused_without_showing_a_secret(options):
    with pytest.raises((ValueError, TypeError)) as caught:
        Producer(**options)
    assert SECRET not in str(caught.value)
    assert KEY.splitlines()[1] not in str(caught.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", " ", "\\n"])
def test_pem_is_read_as_people_save_it(tmp_path, encoding, line_end):
    path = tmp_path / "all.pem"
    text = f"Bag Attributes: é\n{KEY}{CERTIFICATE}{authority_pem()}"
    path.write_bytes(text.replace("\n", line_end).encode(encoding))
    producer = Producer(**TLS, ssl_cafile=path, ssl_certfile=str(path), ssl_password=SECRET)
    assert producer.connector.tls.cert_store_stats()["x509_ca"] == 1


def test_other_formats_are_named_with_the_command_that_converts_them(tmp_path):
    certificate = x509.load_pem_x509_certificate(CERTIFICATE.encode())
    store = pkcs12.serialize_key_and_certificates(
        b"a", None, certificate, None, serialization.NoEncryption()
    )
    for content, command in [
        (b"\xfe\xed\xfe\xed\0\0\0\2", "keytool -importkeystore"),
        (store, "openssl pkcs12"),
        (ssl.PEM_cert_to_DER_cert(CERTIFICATE), "openssl x509"),
    ]:
        (tmp_path / "store").write_bytes(content)
        for name in ("ssl.truststore.location", "ssl.keystore.location"):
            with pytest.raises(ValueError, match=command):
                Producer.from_config({"security.protocol": "SSL", name: str(tmp_path / "store")})


@pytest.mark.parametrize(
    ("options", "password"),
    [
        ('username="a" password="b";', "b"),
        ("username='a'\n  password='b \"c\";';", 'b "c";'),
        (r'password = "b\"\\ username=x" serviceName=kafka username=a', 'b"\\ username=x'),
    ],
)
def test_a_login_module_gives_user_and_password(options, password):
    jaas = f"org.apache.kafka.common.security.plain.PlainLoginModule required {options}"
    expected = {"sasl_plain_username": "a", "sasl_plain_password": password}
    assert security_options_of({"sasl.jaas.config": jaas}) == expected


@pytest.mark.parametrize(
    "config",
    [
        {"sasl.jaas.config": f'Module required password="{SECRET};'},
        {"sasl.jaas.config": f'Module required password="{SECRET}";', "sasl.password": "other"},
        {"ssl.endpoint.identification.algorithm": "ldaps"},
        {"sasl.pasword": SECRET},
    ],
)
def test_a_wrong_config_is_refused_without_showing_a_secret(config):
    with pytest.raises(ValueError, match=r"ssl\.|sasl\.") as caught:
        Producer.from_config(config)
    assert SECRET not in str(caught.value)


@pytest.mark.parametrize(
    ("names", "lowest", "highest"),
    [
        (None, "TLSv1_2", "TLSv1_3"),
        ("TLSv1.3", "TLSv1_3", "TLSv1_3"),
        ("TLSv1.3, TLSv1.2", "TLSv1_2", "TLSv1_3"),
        ("TLSv1.2,TLSv1.1,TLSv1", "TLSv1_2", "TLSv1_2"),
    ],
)
def test_only_the_enabled_versions_of_tls_are_used(names, lowest, highest):
    config = {"security.protocol": "SSL", "ssl.enabled.protocols": names}
    tls = Producer.from_config(config | {"ssl.ca.pem": authority_pem()}).connector.tls
    assert (tls.minimum_version.name, tls.maximum_version.name) == (lowest, highest)


async def test_a_context_of_the_program_is_used(shared_broker):
    issuer, context = trustme.CA(), ssl.create_default_context()
    issuer.configure_trust(context)
    async with SecureFront(shared_broker.bootstrap_servers, issuer=issuer) as front:
        shared_broker.create_topic("secure-letters")
        letters = DeadLetterTopic("secure-letters", **front.options(ssl_context=context))
        assert [each async for each in letters.letters()] == []


@pytest.mark.long_except("CertificateExpired")
@pytest.mark.parametrize("error", [WrongCredentials, CertificateExpired])
async def test_running_clients_survive_a_restart_and_report_a_refusal_at_once(shared_broker, error):
    topic, front = f"secure-{error.__name__}", SecureFront(shared_broker.bootstrap_servers)
    options = front.options(request_timeout_ms=FOR_EVER_MS, retry_backoff_ms=10)
    producer = Producer(**options, delivery_timeout_ms=2 * FOR_EVER_MS, max_block_ms=FOR_EVER_MS)
    consumer = Consumer(topic, **options, auto_offset_reset="earliest", fetch_max_wait_ms=10)
    member = Consumer(
        topic, **options, group_id=topic, enable_auto_commit=True, fetch_max_wait_ms=10
    )
    admin = AdminClient(**options)

    async def round_trip(value: bytes) -> bool:
        try:
            await admin.list_topics()
            await producer.send_and_wait(topic, value)
            while (await consumer.getone()).value != value:
                pass
            await member.getmany(10)
        except error:
            return False
        return bool(member.assignment())

    async with front:
        for client in (producer, admin):
            await client.start()
        await producer.send_and_wait(topic, b"first")
        for client in (consumer, member):
            await client.start()
        while not await round_trip(b"before"):
            await asyncio.sleep(LOOK_EVERY_S)
    delivery = await producer.send(topic, b"during")
    async with front:
        await delivery
        assert await round_trip(b"after")
    good = front.tls
    if error is WrongCredentials:
        front.password = "changed"
    else:
        front.tls = server_context(expired=True)
    async with front:
        for call in (
            lambda: producer.send_and_wait(topic, b"refused"),
            lambda: producer.send(f"{topic}-new", b"refused"),
            lambda: consumer.getone(FOR_EVER_MS),
            lambda: anext(each async for each in member if each.value == b"refused"),
            admin.list_topics,
        ):
            with pytest.raises(error):
                await call()
    front.password, front.tls = PASSWORD, good
    async with front:
        while not await round_trip(b"corrected"):
            await asyncio.sleep(LOOK_EVERY_S)
        for client in (producer, consumer, member, admin):
            await client.close()
