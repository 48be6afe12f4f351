"""Addresses of nodes: what a person may write, and where a token may go."""

from __future__ import annotations

import ipaddress
import random
import ssl
from collections.abc import Iterable, Iterator, Sequence
from urllib.parse import SplitResult, urlsplit

DEFAULT_ADDRESS = "http://127.0.0.1:7700"

# How many addresses an agent remembers; a cluster has a handful.
_MAX_NODES = 100

_SCHEMES = {"http": "http", "https": "https", "ws": "http", "wss": "https"}


def normalize(address: str) -> str:
    """Returns the base address of a node, such as http://10.0.0.1:7700."""
    text = address.strip()
    if "://" not in text:
        text = "http://" + text
    try:
        url = urlsplit(text)
        host, _ = url.hostname, url.port
    except ValueError as why:
        raise ValueError(f"{address!r} is not the address of a node: {why}") from None
    if not host:
        raise ValueError(f"{address!r} is not the address of a node, such as {DEFAULT_ADDRESS}")
    if url.scheme not in _SCHEMES:
        raise ValueError(f"{address!r}: a node speaks http or https, not {url.scheme!r}")
    if url.username is not None or url.password is not None:
        raise ValueError("the address of a node carries no user and password; give a token instead")
    if url.query or url.fragment:
        raise ValueError(f"{address!r}: the address of a node has no query and no fragment")
    return f"{_SCHEMES[url.scheme]}://{url.netloc}{url.path.rstrip('/')}"


def normalize_all(addresses: str | Iterable[str]) -> list[str]:
    """Returns addresses that came as a list, or as text with commas between them."""
    given = addresses.split(",") if isinstance(addresses, str) else list(addresses)
    found = list(dict.fromkeys(normalize(one) for one in given if one.strip()))
    return found or [DEFAULT_ADDRESS]


def is_loopback(host: str) -> bool:
    """Reports whether only this machine has the host. Of names only localhost counts: what
    others resolve to may change."""
    if host.lower() == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def is_insecure(address: str) -> bool:
    """Reports whether others could read a token on the way to an address."""
    url = urlsplit(address)
    return url.scheme != "https" and not is_loopback(url.hostname or "")


def check_secure(address: str) -> None:
    """Refuses to send a token to an address where others can read it."""
    if is_insecure(address):
        host = urlsplit(address).netloc
        raise ValueError(
            f"everybody on the way to {address} could read the token: use https://{host}, "
            "or allow it with insecure=True in a network that nobody else is in"
        )


def port_of(url: SplitResult) -> int:
    return url.port or (443 if url.scheme == "https" else 80)


def check_token(token: str) -> None:
    if any(c <= " " or c >= "\x7f" for c in token):
        raise ValueError("the token holds a space or an unprintable character; it must be one word")


class TlsConfig:
    """What https is spoken with. To read the authorities of the machine takes a tenth of a second, so it is
    done when an address needs it."""

    def __init__(self, ca_file: str | None, context: ssl.SSLContext | None) -> None:
        if context is not None and ca_file is not None:
            raise ValueError("ca_file and ssl_context exclude each other")
        self._ca_file = ca_file
        self._context = context

    def context(self, address: str) -> ssl.SSLContext | None:
        """Returns None for an address with http."""
        if not address.startswith("https://"):
            return None
        if self._context is None:
            self._context = ssl.create_default_context(cafile=self._ca_file)
        return self._context


class NodeList:
    """The addresses that an agent tries in turn: those that it was given, and those that
    nodes told. They are in an order of its own, so that the agents of a node that goes away
    don't all choose the same other one."""

    def __init__(self, given: Sequence[str]) -> None:
        self._configured = list(given)
        self._addresses = list(given)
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

    def update(self, told: Iterable[str]) -> None:
        """Replaces what was learnt before. The node that the agent is connected to, which next
        returned last, becomes the last to be tried."""
        every = list(dict.fromkeys([*self._configured, *told]))[:_MAX_NODES]
        if set(every) == set(self._addresses):
            return
        present = self._addresses[self._next_index - 1] if self._next_index else None
        random.shuffle(every)
        every.sort(key=lambda address: address == present)
        self._addresses, self._next_index = every, 0


def is_trusted(told: str, over: str, given: Sequence[str], token: bool, insecure: bool) -> bool:
    """Reports whether an address that a node told, over a connection to another one, may be
    connected to: the scheme never falls from https to http, and a token goes over plain http
    only to this machine or where that was allowed."""
    secure = told.startswith("https://")
    if over.startswith("https://") or any(one.startswith("https://") for one in given):
        return secure and over.startswith("https://")
    return secure or not token or insecure or not is_insecure(told)
