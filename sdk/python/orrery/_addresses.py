"""Parses node addresses and checks whether a token can safely be sent to them."""

from __future__ import annotations

import ipaddress
import random
from collections.abc import Iterable, Iterator, Sequence
from urllib.parse import SplitResult, urlsplit

DEFAULT_ADDRESS = "http://127.0.0.1:7700"

# The maximum number of node addresses that an agent stores. Real clusters have far fewer nodes
# than this.
_MAX_NODES = 100

_SCHEMES = {"http": "http", "https": "https", "ws": "http", "wss": "https"}


def normalize(address: str) -> str:
    """Validates a node address and returns its base URL, such as http://10.0.0.1:7700."""
    text = address.strip()
    _reject_credentials(text)
    if " " in text or not text.isprintable():
        raise ValueError(f"invalid node address {address!r}: remove the spaces and control characters")
    if "://" not in text:
        text = "http://" + text
    try:
        url = urlsplit(text)
        host, _ = url.hostname, url.port
    except ValueError as exc:
        raise ValueError(f"invalid node address {address!r}: {exc}") from None
    if not host:
        raise ValueError(f"invalid node address {address!r}: use a URL such as {DEFAULT_ADDRESS}")
    if url.scheme not in _SCHEMES:
        raise ValueError(f"invalid node address {address!r}: the scheme must be http or https, not {url.scheme!r}")
    return f"{_SCHEMES[url.scheme]}://{url.netloc}{url.path.rstrip('/')}"


def normalize_all(addresses: str | Iterable[str]) -> list[str]:
    """Normalizes and deduplicates a list or comma-separated string of addresses."""
    if isinstance(addresses, str):
        _reject_credentials(addresses)  # before splitting, because a password can contain a comma
    items = addresses.split(",") if isinstance(addresses, str) else list(addresses)
    normalized = list(dict.fromkeys(normalize(item) for item in items if item.strip()))
    return normalized or [DEFAULT_ADDRESS]


def _reject_credentials(text: str) -> None:
    """Rejects the parts of a URL that can hold credentials. Call it before an error quotes the URL."""
    if "@" in text:
        raise ValueError("a node address must not contain a user name or password; use a token instead")
    if "?" in text or "#" in text:
        raise ValueError("a node address must not contain a query string or fragment")


def is_loopback(host: str) -> bool:
    """Reports whether host is a loopback IP address or "localhost".

    For any other host name, the result is False even if the name resolves to a loopback
    address, because its DNS records can change.
    """
    if host.lower() == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def is_insecure(address: str) -> bool:
    """Reports whether a token sent to address would cross the network unencrypted."""
    url = urlsplit(address)
    return url.scheme != "https" and not is_loopback(url.hostname or "")


def check_secure(address: str) -> None:
    """Raises ValueError if a token sent to address would cross the network unencrypted."""
    if is_insecure(address):
        host = urlsplit(address).netloc
        raise ValueError(
            f"the token would be sent unencrypted to {address}: use https://{host}, "
            "or set insecure=True if you trust the network"
        )


def port_of(url: SplitResult) -> int:
    return url.port or (443 if url.scheme == "https" else 80)


def check_header(description: str, value: str) -> None:
    """Raises ValueError unless an HTTP header can hold the value. The error omits the value, which may be secret."""
    if not (value.isascii() and value.isprintable()) or value != value.strip():
        raise ValueError(f"{description} must contain only printable ASCII characters, without surrounding spaces")


class NodeList:
    """An agent's configured addresses, and those that the nodes have advertised.

    Each agent shuffles its own list. If a node fails, the node's agents therefore spread
    across the remaining nodes instead of all choosing the same node.
    """

    def __init__(self, configured: Sequence[str]) -> None:
        self.configured = random.sample(configured, len(configured))
        self.advertised: list[str] = []

    def __len__(self) -> int:
        return len(self.configured) + len(self.advertised)

    def __iter__(self) -> Iterator[str]:
        return iter([*self.configured, *self.advertised])

    def prefer(self, address: str) -> None:
        """Moves an address to the front of its list."""
        for addresses in self.configured, self.advertised:
            addresses.sort(key=lambda other: other != address)

    def demote(self, address: str) -> None:
        """Moves an address to the end of its list."""
        for addresses in self.configured, self.advertised:
            addresses.sort(key=lambda other: other == address)

    def update(self, advertised: Iterable[str]) -> None:
        addresses = [address for address in dict.fromkeys(advertised) if address not in self.configured][:_MAX_NODES]
        self.advertised = random.sample(addresses, len(addresses))


def is_trusted(advertised: str, source: str, configured: Sequence[str], has_token: bool, insecure: bool) -> bool:
    """Reports whether the agent may connect to the address `advertised`.

    `source` is the address of the node that advertised it. HTTPS is never downgraded to HTTP.
    An agent that has a token also refuses plain HTTP to other machines, unless `insecure` is
    set.
    """
    secure = advertised.startswith("https://")
    if source.startswith("https://") or any(address.startswith("https://") for address in configured):
        return secure and source.startswith("https://")
    return secure or not has_token or insecure or not is_insecure(advertised)
