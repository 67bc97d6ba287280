"""Tests of the SASL mechanisms, with the example of RFC 7677."""

import base64

import pytest

from minikafka.protocol import sasl
from minikafka.protocol.api.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.sasl import SaslError
from minikafka.protocol.scram import HASHES, ScramClient, ScramServer, credential_of, salt_password

SHA_256 = "SCRAM-SHA-256"
SALT = base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")
NONCE, SERVER_NONCE = "rOprNGfwEbeRWgbNEkqO", "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"


def until_final(mechanism=SHA_256, user="user", password="pencil", stored="pencil"):
    """Return both sides, and the client's final message."""
    client, server = ScramClient(mechanism, user, NONCE), ScramServer(mechanism, SERVER_NONCE)
    assert server.read_first(client.first()) == user
    credential = credential_of(mechanism, salt_password(mechanism, stored, SALT, 4096), SALT, 4096)
    salting = client.read_challenge(server.challenge(credential))
    return client, server, client.final(salt_password(mechanism, password, *salting))


def test_scram_computes_the_example_of_the_rfc():
    client, server, final = until_final()
    assert final.endswith(b",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
    signature = server.verify(final)
    assert signature == b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    client.verify(signature)


@pytest.mark.parametrize("mechanism", HASHES)
def test_scram_escapes_names_and_does_not_normalise_passwords(mechanism):
    client, server, final = until_final(mechanism, "a=2C,b=é", "Ⅸ", "Ⅸ")
    client.verify(server.verify(final))
    _, server, final = until_final(mechanism, password="IX", stored="Ⅸ")
    with pytest.raises(SaslError):
        server.verify(final)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b",r=", b",r=" + NONCE.encode()),
        (b"c=biws", b"c=eSws"),
        (b",p=dHzb", b",p="),
        (b",p=dHzb", b",p=AAAA"),
        (b",p=", b",x=y,p="),
    ],
)
def test_the_server_refuses_a_changed_final_message_and_a_second_try(old, new):
    _, server, final = until_final()
    for message in (final.replace(old, new), final):
        with pytest.raises(SaslError):
            server.verify(message)


@pytest.mark.parametrize(
    "first",
    [
        b"",
        b"n,,n=,r=x",
        b"n,,n=a=b,r=x",
        b"n,,n=\xff,r=x",
        b"n,a=other,n=a,r=x",
        b"p=tls-unique,,n=a,r=x",
        b"n,,m=required,n=a,r=x",
        b"n,,n=a,r=x,tokenauth=true",
    ],
)
def test_the_server_refuses_a_wrong_first_message(first):
    with pytest.raises(SaslError):
        ScramServer(SHA_256, "y").read_first(first)


def test_the_server_skips_extensions():
    assert ScramServer(SHA_256, "y").read_first(b"y,a=a,n=a,r=x,colour=blue") == "a"


@pytest.mark.parametrize(
    "challenge",
    [
        b"r=xy,s=AAAA,i=16385",
        b"r=xy,s=AAAA,i=1",
        b"r=zy,s=AAAA,i=4096",
        b"r=xy,s=A,i=4096",
        b"e=no",
    ],
)
def test_the_client_refuses_a_wrong_challenge(challenge):
    with pytest.raises(SaslError):
        ScramClient(SHA_256, "a", "x").read_challenge(challenge)


@pytest.mark.parametrize("signature", [b"", b"v=", b"v=AAAA"])
def test_the_client_refuses_a_server_that_does_not_know_the_password(signature):
    with pytest.raises(SaslError):
        until_final()[0].verify(signature)


def test_plain_carries_user_and_password():
    assert sasl.read_plain_message(sasl.plain_message("a", "pä ss")) == ("a", "pä ss")
    assert sasl.read_plain_message(b"a\0a\0b") == ("a", "b")


@pytest.mark.parametrize(
    "message", [b"", b"\0a\0", b"\0\0b", b"\0a\0b\0", b"c\0a\0b", b"\0a\0\xff"]
)
def test_a_wrong_plain_message_is_refused(message):
    with pytest.raises(SaslError):
        sasl.read_plain_message(message)


def test_a_token_and_its_extensions_cannot_add_fields():
    assert sasl.bearer_message("t", {"pool": "1"}) == b"n,,\x01auth=Bearer t\x01pool=1\x01\x01"
    for token, extensions in [
        ("t\x01a=b", {}),
        ("", {}),
        ("t", {"auth": "x"}),
        ("t", {"a": "\x01"}),
    ]:
        with pytest.raises(SaslError):
            sasl.bearer_message(token, extensions)


def test_a_request_does_not_show_its_password():
    assert "pencil" not in repr(SaslAuthenticateRequest(auth_bytes=b"\0user\0pencil"))
