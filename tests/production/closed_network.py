"""Hosts with names and name servers, on a network that no packet can leave.

A program that is started with `UNSHARE` has none of the machine's network devices. It creates a
bridge there, and one more namespace for each host. When it ends, so do all its processes.
"""

import os
import socket
import struct
import subprocess
import threading
from pathlib import Path

UNSHARE = ("unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child")
SUBNET = "192.0.2."  # Reserved for examples (RFC 5737).
HEADER = struct.Struct(">2s5H")
TYPE_A = b"\0\1"
FOUND, NO_SUCH_NAME = 0x8180, 0x8183


def ip(arguments: str) -> str:
    return subprocess.check_output(["ip", *arguments.split()], text=True)


class NameServer:
    """Answers queries for IPv4 addresses (RFC 1035), or ignores them while it `is_dead`."""

    def __init__(self, address: str, addresses: dict[str, str]) -> None:
        self.address, self._addresses = address, addresses
        self.is_dead, self.ignored_queries = False, 0
        ip(f"address add {address}/24 dev switch")
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((address, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(512)
            if self.is_dead:
                self.ignored_queries += 1
            else:
                self._socket.sendto(self._response(query), client)

    def _response(self, query: bytes) -> bytes:
        name, _, rest = query[HEADER.size :].partition(b"\0")
        question, answers = name + b"\0" + rest[:4], []
        address = self._addresses.get(name[1:].decode())  # Our names have a single label.
        if address and rest.startswith(TYPE_A):
            answers.append(question + struct.pack(">IH", 0, 4) + socket.inet_aton(address))
        header = HEADER.pack(query[:2], FOUND if address else NO_SUCH_NAME, 1, len(answers), 0, 0)
        return b"".join([header, question, *answers])


class ClosedNetwork:
    """This process reaches all hosts, and runs their two name servers."""

    def __init__(self, hosts: list[str]) -> None:
        if os.getpid() != 1 or ip("link show up"):
            raise RuntimeError(f"start this program with: {' '.join(UNSHARE)}")
        # `ip netns` writes there. This also hides the sockets of the machine's own resolvers.
        subprocess.check_call(["mount", "-t", "tmpfs", "tmpfs", "/run"])
        ip("link set lo up")
        ip("link add name switch up type bridge")
        addresses = {host: f"{SUBNET}{number}" for number, host in enumerate(hosts, 1)}
        for host, address in addresses.items():
            ip(f"netns add {host}")
            ip(f"link add name {host} up master switch type veth peer name eth0 netns {host}")
            ip(f"-netns {host} address add {address}/24 dev eth0")
            ip(f"-netns {host} link set eth0 up")
            ip(f"-netns {host} link set lo up")
        self.name_servers = [NameServer(f"{SUBNET}{each}", addresses) for each in (101, 102)]
        _cover("resolv.conf", "".join(f"nameserver {each.address}\n" for each in self.name_servers))
        _cover("nsswitch.conf", "hosts: files dns\n")
        _cover("hosts", f"127.0.0.1 localhost {socket.gethostname()}\n")

    def start(self, host: str, *command: str) -> None:
        """Start a program on a host."""
        subprocess.Popen(["nsenter", f"--net=/run/netns/{host}", *command], start_new_session=True)

    def unplug(self, host: str) -> None:
        """Drop all packets from and to a host. No connection is closed."""
        ip(f"link set {host} nomaster")


def _cover(name: str, text: str) -> None:
    """Replace a file of /etc, for the processes of these namespaces only."""
    own, target = Path("/run", name), Path("/etc", name).resolve()
    own.write_text(text)
    if target.is_relative_to("/run"):  # A link to a file of systemd, which is hidden now.
        target.parent.mkdir(parents=True, exist_ok=True)
        target.touch()
    subprocess.check_call(["mount", "--bind", own, target])
