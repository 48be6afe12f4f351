"""Parses node addresses and checks whether a token can safely be sent to them."""

from __future__ import annotations

import ipaddress
import os
import random
import re
import ssl
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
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


def check_token(token: str) -> None:
    if any(c <= " " or c >= "\x7f" for c in token):
        raise ValueError("the token must contain only printable ASCII characters and no spaces")


def check_header(description: str, value: str) -> None:
    """Raises ValueError unless an HTTP header can hold the value. The error omits the value, which may be secret."""
    if not (value.isascii() and value.isprintable()) or value != value.strip():
        raise ValueError(f"{description} must contain only printable ASCII characters, without surrounding spaces")


def read_token_file(file: str | os.PathLike[str]) -> str:
    """Returns the first token in a file. Each line is blank, a comment, "TOKEN" or "NAME: TOKEN"."""
    for line in Path(file).read_text(encoding="utf-8-sig").splitlines():
        if not line.lstrip().startswith("#") and (token := line.split(":", 1)[-1].strip()):
            check_token(token)
            return token
    raise ValueError(f"token file {file} contains no token")


class TlsConfig:
    """Holds the TLS settings for HTTPS addresses.

    The SSL context is created on first use, because loading the system's CA certificates
    takes about 100 ms.
    """

    def __init__(self, ca_file: str | None, context: ssl.SSLContext | None) -> None:
        if context is not None and ca_file is not None:
            raise ValueError("pass either ca_file or ssl_context, not both")
        if ca_file and not os.path.exists(ca_file):
            raise ValueError(f"the CA file {ca_file} does not exist")
        self._ca_file = ca_file
        self._context = context
        self.is_custom = bool(ca_file or context)

    def trust_cluster_ca(self, der: bytes) -> None:
        """Trusts only the given CA. Host names are not checked, because a cluster's CA issues
        certificates only to the cluster's own nodes.
        """
        context = ssl.create_default_context(cadata=der)
        context.check_hostname = False
        self._context = context

    def trusted_cluster_cas(self) -> list[str]:
        """Returns the cluster key ID in the name of each trusted CA that belongs to a cluster."""
        try:
            certificates = self._context.get_ca_certs() if self._context else []
        except NotImplementedError:  # a context from the truststore package
            return []
        return sorted(set(re.findall(r"Orrery HTTPS CA (\w+)", str(certificates))))

    def context(self, address: str) -> ssl.SSLContext | None:
        """Returns the SSL context for an HTTPS address, or None for plain HTTP."""
        if not address.startswith("https://"):
            return None
        if self._context is None:
            self._context = ssl.create_default_context(cafile=self._ca_file)
        return self._context


class NodeList:
    """The configured and discovered node addresses, which an agent tries in turn.

    Each agent shuffles its own list. If a node fails, the node's agents therefore spread
    across the remaining nodes instead of all choosing the same node.
    """

    def __init__(self, configured: Sequence[str]) -> None:
        self._configured = list(configured)
        self._addresses = list(configured)
        random.shuffle(self._addresses)
        self._next_index = 0

    def __len__(self) -> int:
        return len(self._addresses)

    def __iter__(self) -> Iterator[str]:
        return iter(self._addresses)

    def next(self) -> str:
        self._next_index %= len(self._addresses)
        self._next_index += 1
        return self._addresses[self._next_index - 1]

    def try_next(self, address: str) -> None:
        """Makes an address the next one to try, unless it is the current one."""
        addresses, position = self._addresses, self._next_index % len(self._addresses)
        if address in addresses and address != addresses[position - 1]:
            addresses[addresses.index(address)] = addresses[position]
            addresses[position] = address

    def update(self, advertised: Iterable[str]) -> None:
        """Rebuilds the list from the configured addresses and the addresses that a node
        advertised.

        If the list changes, the node that the agent is currently using is placed last.
        """
        addresses = list(dict.fromkeys([*self._configured, *advertised]))[:_MAX_NODES]
        if set(addresses) == set(self._addresses):
            return
        current = self._addresses[self._next_index - 1]
        random.shuffle(addresses)
        addresses.sort(key=lambda address: address == current)
        self._addresses, self._next_index = addresses, 0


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
