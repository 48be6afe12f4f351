"""Resolves a client's settings from its arguments and the environment."""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterable
from dataclasses import dataclass, field

from .. import _addresses


@dataclass(frozen=True)
class Config:
    addresses: list[str]
    headers: dict[str, str] = field(repr=False)  # includes the token
    tls: _addresses.TlsConfig
    timeout: float  # seconds


def resolve_config(
    addresses: str | Iterable[str] | None,
    *,
    token: str | None,
    token_file: str | os.PathLike[str] | None,
    namespace: str | None,
    timeout: float,
    ca_file: str | None,
    ssl_context: ssl.SSLContext | None,
    insecure: bool | None,
) -> Config:
    """Validates the arguments of a client's constructor. None selects the environment variable."""
    if not 0 < timeout <= 86400:
        raise ValueError(f"timeout must be more than 0 and at most 86400 seconds, not {timeout!r}")
    nodes = _addresses.normalize_all(os.getenv("ORRERY_ADDR", "") if addresses is None else addresses)
    if insecure is None:
        insecure = os.getenv("ORRERY_INSECURE", "").lower() in ("1", "t", "true")
    if ca_file is None and ssl_context is None:
        ca_file = os.getenv("ORRERY_CA_FILE") or None
    if namespace is None:
        namespace = os.getenv("ORRERY_NAMESPACE", "")

    headers = {"User-Agent": "orrery-python/0.1.0"}
    if token := _resolve_token(token, token_file):
        _addresses.check_token(token)
        for address in () if insecure else nodes:
            _addresses.check_secure(address)
        headers["Authorization"] = f"Bearer {token}"
    if namespace:
        _addresses.check_header("the namespace", namespace)
        headers["Orrery-Namespace"] = namespace
    return Config(nodes, headers, _addresses.TlsConfig(ca_file, ssl_context), timeout)


def _resolve_token(token: str | None, file: str | os.PathLike[str] | None) -> str:
    if token and file:
        raise ValueError("pass either token or token_file, not both")
    if token is None and file is None:
        token, file = os.getenv("ORRERY_TOKEN"), os.getenv("ORRERY_TOKEN_FILE")
    return token or (_addresses.read_token_file(file) if file else "")
