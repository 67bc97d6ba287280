"""Reads the secret with which the nodes of a cluster recognize each other.

`control_access.py` asks the peers of the control port for it, and `protocol/node_proof.py` has the
handshake.
"""

import logging
from pathlib import Path

from ...hosting.system.files import allows_other_users
from ...protocol.node_proof import ClusterSecret
from ..config.options import ConfigError

log = logging.getLogger("minikafka.node")


def read_secret(path: str, *, is_optional: bool = False) -> ClusterSecret:
    """Return the secret in a file, without surrounding white space; raises ConfigError."""
    file = Path(path)
    try:
        content, mode = file.read_bytes(), file.stat().st_mode
        secret = ClusterSecret(content, is_optional=is_optional)
    except OSError as error:
        raise ConfigError(f"--cluster-secret-file {path}: {error.strerror}") from error
    except ValueError as error:
        raise ConfigError(f"--cluster-secret-file {path}: {error}") from None
    if allows_other_users(mode):
        log.warning("other users can access %s, the cluster secret: run chmod 600 on it", path)
    return secret


def node_password(secret: ClusterSecret) -> str:
    """Return the password with which nodes log in to each other's listeners, as NODE_USER."""
    return secret.derive("the nodes' password").hex()
