"""The listeners with TLS and SASL of the shared node of Apache Kafka, and their users.

USER and the clients of the plaintext listener may do everything, STRANGER only what an ACL allows.
"""

import base64
import json
import time
from pathlib import Path

from confluent_kafka.admin import (
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from minikafka.hosting.layout import HOST
from minikafka.testing.ports import ReservedPorts

from ..support.certificates import authority_pem, identity

USER, STRANGER = "billing", "stranger"
PASSWORDS = {
    "PLAIN": "plain-secret",
    "SCRAM-SHA-256": "scram-secret",
    "SCRAM-SHA-512": "Ⅸ pä\u00adß 암호",
}
"""SASLprep would change the last one."""
SESSION_MS = 1500
PROTOCOLS = {"CERTIFICATE": "SSL", "SECURE": "SASL_SSL", "BRIEF": "SASL_PLAINTEXT"}
"""The security protocol of each listener; the sessions of BRIEF last SESSION_MS."""
MODULES = "org.apache.kafka.common.security"


class SecureListeners:
    """Their ports, and the settings of the node and of its clients."""

    def __init__(self, directory: Path) -> None:
        self._ports = ReservedPorts(len(PROTOCOLS))
        ports = zip(PROTOCOLS.values(), self._ports.numbers, strict=True)
        self.addresses = {protocol: f"{HOST}:{port}" for protocol, port in ports}
        self.authority, self._key_store = directory / "ca.pem", directory / "broker.pem"
        self.authority.write_text(authority_pem())
        self._key_store.write_text("".join(identity()))

    def listeners(self) -> list[str]:
        return [f"{name}://{self.addresses[protocol]}" for name, protocol in PROTOCOLS.items()]

    def settings(self) -> dict[str, str]:
        """Return the properties of the node."""
        protocols = PROTOCOLS | {"PLAINTEXT": "PLAINTEXT", "CONTROLLER": "PLAINTEXT"}
        users = " ".join(f'user_{name}="{PASSWORDS["PLAIN"]}"' for name in (USER, STRANGER))
        scram = f"{MODULES}.scram.ScramLoginModule required;"
        return {
            "listener.security.protocol.map": ",".join(map(":".join, protocols.items())),
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:ANONYMOUS;User:{USER}",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self._key_store),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(self.authority),
            "ssl.principal.mapping.rules": f"RULE:^.*$/{USER}/",
            "listener.name.certificate.ssl.client.auth": "required",
            "listener.name.secure.sasl.enabled.mechanisms": ",".join([*PASSWORDS, "OAUTHBEARER"]),
            "listener.name.secure.plain.sasl.jaas.config": (
                f"{MODULES}.plain.PlainLoginModule required {users};"
            ),
            "listener.name.secure.scram-sha-256.sasl.jaas.config": scram,
            "listener.name.secure.scram-sha-512.sasl.jaas.config": scram,
            "listener.name.secure.oauthbearer.sasl.jaas.config": (
                f"{MODULES}.oauthbearer.OAuthBearerLoginModule required "
                f'unsecuredLoginStringClaim_sub="{USER}";'
            ),
            "listener.name.brief.sasl.enabled.mechanisms": "SCRAM-SHA-256",
            "listener.name.brief.scram-sha-256.sasl.jaas.config": scram,
            "listener.name.brief.scram-sha-256.connections.max.reauth.ms": str(SESSION_MS),
        }

    def options(self, mechanism: str = "PLAIN", protocol: str = "SASL_SSL", **changed) -> dict:
        """Return the options of a client."""
        return {
            "bootstrap_servers": self.addresses[protocol],
            "security_protocol": protocol,
            "ssl_cafile": str(self.authority),
            "sasl_mechanism": mechanism,
            "sasl_plain_username": USER,
            "sasl_plain_password": PASSWORDS.get(mechanism),
            "sasl_oauth_token_provider": token,
        } | changed

    def properties(self, path: Path, mechanism: str = "SCRAM-SHA-512", user: str = USER) -> str:
        """Write a file for --client-config, and return its path."""
        path.write_text(
            f"bootstrap.servers={self.addresses['SASL_SSL']}\n"
            "security.protocol=SASL_SSL\n"
            f"ssl.truststore.type=PEM\nssl.truststore.location={self.authority}\n"
            f"sasl.mechanism={mechanism}\n"
            f"sasl.jaas.config={MODULES}.scram.ScramLoginModule required \\\n"
            f'  username="{user}" password="{PASSWORDS[mechanism]}";\n',
            encoding="utf-8",
        )
        return str(path)


def add_scram_users(bootstrap_servers: str) -> None:
    """Store the SCRAM passwords of USER; the broker learns of them a moment later."""
    admin = AdminClient({"bootstrap.servers": bootstrap_servers})
    for name in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        info = ScramCredentialInfo(ScramMechanism[name.replace("-", "_")], 4096)
        change = UserScramCredentialUpsertion(USER, info, PASSWORDS[name].encode())
        admin.alter_user_scram_credentials([change])[USER].result()


def token(lifetime_s: int = 3600) -> str:
    """Return an unsigned JWT of USER, which Kafka's validator for tests accepts."""
    parts = {"alg": "none"}, {"sub": USER, "exp": int(time.time()) + lifetime_s}
    encoded = (base64.urlsafe_b64encode(json.dumps(each).encode()).decode() for each in parts)
    return "".join(f"{each.rstrip('=')}." for each in encoded)
