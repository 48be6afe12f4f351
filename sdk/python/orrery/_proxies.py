"""Chooses the forward proxy for an address from HTTP_PROXY, HTTPS_PROXY and NO_PROXY."""

from __future__ import annotations

import base64
import functools
import ipaddress
import os
import ssl
from contextlib import suppress
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from ._addresses import is_loopback, port_of

_system_context = functools.cache(ssl.create_default_context)


@dataclass(frozen=True)
class Proxy:
    scheme: str
    host: str
    port: int
    headers: dict[str, str] = field(repr=False)  # the credentials

    def __str__(self) -> str:
        return f"{self.scheme}://{f'[{self.host}]' if ':' in self.host else self.host}:{self.port}"

    def tls_context(self) -> ssl.SSLContext | None:
        return _system_context() if self.scheme == "https" else None


def proxy_for(address: str) -> Proxy | None:
    """Returns the proxy for a normalized address. Raises ValueError if its variable is invalid."""
    url = urlsplit(address)
    name, host = f"{url.scheme.upper()}_PROXY", url.hostname or ""
    value = _getenv(name)
    exceptions = _getenv("NO_PROXY").lower().replace(",", " ").split()
    if not value or is_loopback(host) or any(_matches(entry, host, port_of(url)) for entry in exceptions):
        return None
    with suppress(ValueError):
        proxy = urlsplit(value if "://" in value else f"http://{value}")
        if proxy.scheme in ("http", "https") and proxy.hostname:
            credentials = unquote(f"{proxy.username}:{proxy.password or ''}").encode()
            headers = {"Proxy-Authorization": f"Basic {base64.b64encode(credentials).decode()}"}
            return Proxy(proxy.scheme, proxy.hostname, port_of(proxy), headers if proxy.username else {})
    # The value may contain a password.
    raise ValueError(f"{name} is not an http:// or https:// URL; correct it, or add {host} to NO_PROXY")


def _getenv(name: str) -> str:
    if name == "HTTP_PROXY" and "REQUEST_METHOD" in os.environ:  # under CGI, a request header sets it
        return os.getenv("http_proxy", "")
    return os.getenv(name) or os.getenv(name.lower()) or ""


def _matches(entry: str, host: str, port: int) -> bool:
    """Matches an entry of NO_PROXY by the rules of Go's net/http. urllib does not support networks."""
    name = entry.removesuffix(f":{port}").strip("[]")
    for network in entry, name:
        with suppress(ValueError):
            if ipaddress.ip_address(host) in ipaddress.ip_network(network, strict=False):
                return True
    domain = name.removeprefix("*")
    return name in ("*", host) or host.endswith(domain if domain.startswith(".") else f".{domain}")
