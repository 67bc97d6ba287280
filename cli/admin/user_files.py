"""The files of `minikafka user add`: it writes those of --to, and reads the cluster secret.

The broker's modules are imported on use, because most calls need none of them.
"""

import os
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from ...client.options.security import connector_of
from ...client.options.security_options import security_options_of
from ..client_config import ClientConfig
from ..command import Bootstrap
from ..failure import Failure


class UserFiles:
    """A directory with a user's client.properties, java.properties and ca.pem.

    Only the owner can read the settings. A service with its own account gets a copy of them, which
    names ca.pem. So everyone can read a new ca.pem and new directories, whatever the umask is.

    In a folder of `--secure`, the user must be the first user, whose file gets the password too.
    """

    def __init__(self, path: Path, name: str, mechanism: str | None, bootstrap: Bootstrap) -> None:
        """The settings are those of this command, but for the user; raises click.UsageError."""
        from ...broker.config.options import ConfigError
        from ...broker.security.directory import SecurityDirectory
        from ...broker.security.users import read_name_and_password

        self._files = files = SecurityDirectory(path)
        self._name, self._bootstrap = name, bootstrap
        self._options = _sasl_options(bootstrap, "--to")[1]
        self._mechanism = mechanism or self._options["sasl_mechanism"].upper()
        self._is_of_nodes = os.path.exists(files.first_user)
        try:
            if self._is_of_nodes and read_name_and_password(str(files.first_user))[0] != name:
                raise ConfigError(f"{path} has the files of nodes: choose another directory")
        except ConfigError as error:
            raise click.UsageError(f"--to: {error}") from error

    def prepare(self) -> None:
        """Create the directory, and save the authorities; raises Failure if it is not writable."""
        from ...hosting.text_files.pem import blocks, read_pem

        files, source = self._files, self._options.get("ssl_cafile", "")
        try:
            new = [
                each for each in (files.authority, *files.authority.parents) if not each.exists()
            ]
            files.path.mkdir(parents=True, exist_ok=True)
            tempfile.TemporaryFile(dir=files.path).close()
            text = read_pem(source) if os.path.isfile(source) else self._options.get("ssl_cadata")
            if text and not self._is_of_nodes:
                files.authority.write_bytes(blocks(text, "CERTIFICATE", "the truststore").encode())
                for each in new:
                    each.chmod(each.stat().st_mode | (0o055 if each.is_dir() else 0o044))
        except OSError as error:
            raise Failure(f"cannot write to {files.path}: {error.strerror}") from error
        self._authority = str(files.authority) if text else source

    def write(self, password: str) -> None:
        """Write the settings, after `prepare`; raises Failure."""
        from ...broker.config.options import ConfigError
        from ...broker.security.client_settings import client_settings

        servers = self._bootstrap.servers
        settings = client_settings(servers, self._authority, self._name, password, self._mechanism)
        settings["security.protocol"] = self._bootstrap.connector.security_protocol
        try:
            if self._is_of_nodes:
                self._files.write_first_user(self._name, password)
            self._files.write_settings(settings)
        except ConfigError as error:
            raise Failure(f"the user has a new password, but it is not saved: {error}") from error


def as_node(bootstrap: Bootstrap, secret_file: str) -> Bootstrap:
    """Return the same cluster with the login of its nodes; raises click.UsageError."""
    from ...broker.config.broker import NODE_USER
    from ...broker.config.options import ConfigError
    from ...broker.security.cluster_secret import node_password, read_secret

    config, options = _sasl_options(bootstrap, "--cluster-secret-file")
    try:
        password = node_password(read_secret(secret_file))
    except ConfigError as error:
        raise click.UsageError(str(error)) from error
    options |= {"sasl_plain_username": NODE_USER, "sasl_plain_password": password}
    return replace(bootstrap, config=replace(config, connector=connector_of(options)))


def _sasl_options(bootstrap: Bootstrap, option: str) -> tuple[ClientConfig, dict[str, Any]]:
    if bootstrap.config is None or bootstrap.connector.login is None:
        raise click.UsageError(
            f"{option} needs the settings of a listener with SASL: give --client-config FILE"
        )
    return bootstrap.config, security_options_of(bootstrap.config.properties)
