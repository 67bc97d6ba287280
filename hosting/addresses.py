"""Addresses as text: HOST:PORT in options and messages, and which hosts are local."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ipaddress import IPv4Address, IPv6Address

Address = tuple[str, int]  # No `type` statement, because metadata records evaluate it.

EVERY_INTERFACE = ("0.0.0.0", "::")
IPV4_LOOPBACK = "127.0.0.1"
IPV6_LOOPBACK = "::1"
_LOOPBACK = (IPV4_LOOPBACK, "localhost", IPV6_LOOPBACK)


def host_and_port(text: str, option_name: str) -> Address:
    """Return the host and port in HOST:PORT (IPv6 in brackets); raises ValueError."""
    _, scheme_end, address = text.rpartition("://")
    if scheme_end:  # Kafka's `listeners` begin with a protocol.
        raise ValueError(
            f"option {option_name!r} takes HOST:PORT without a protocol: write {address!r}, "
            f"not {text!r}"
        )
    host, colon, port = text.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not colon or not host or not port.isascii() or not port.isdigit() or int(port) > 65535:
        raise ValueError(
            f"option {option_name!r} must be HOST:PORT with a port up to 65535, not {text!r}"
        )
    return host, int(port)


def format_address(host: str, port: int) -> str:
    """Return an address as HOST:PORT, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_loopback(host: str) -> bool:
    """Return whether only programs on this machine can connect to the host, a name or an IP."""
    return host in _LOOPBACK or (not is_name(host) and _parse_ip(host).is_loopback)


def without_port(authority: str) -> str:
    """Return the host of HOST[:PORT], as in the Host header of HTTP."""
    if authority.startswith("["):  # IPv6
        return authority[1:].partition("]")[0]
    return authority.partition(":")[0]


def is_name(host: str) -> bool:
    """Whether the host is a name instead of an IP address; a name may stand for any address."""
    try:
        _parse_ip(host)
    except ValueError:
        return True
    return False


def _parse_ip(host: str) -> IPv4Address | IPv6Address:
    from ipaddress import ip_address  # Imported on use: most nodes listen on a loopback address.

    return ip_address(host)
