"""Resolves the connection settings of a client or agent from its arguments and the environment."""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, TypedDict

from .. import _addresses


@dataclass(frozen=True)
class Config:
    addresses: list[str]
    headers: dict[str, str] = field(repr=False)  # includes the token
    tls: _addresses.TlsConfig
    timeout: float  # seconds


class Settings(TypedDict):
    """The connection arguments that clients and agents have in common."""

    addresses: list[str]
    token: str
    token_file: str | os.PathLike[str] | None
    namespace: str
    ca_file: str | None
    ssl_context: ssl.SSLContext | None
    insecure: bool


def resolve_settings(
    addresses: str | Iterable[str] | None = None,
    *,
    token: str | None = None,
    token_file: str | os.PathLike[str] | None = None,
    namespace: str | None = None,
    ca_file: str | None = None,
    ssl_context: ssl.SSLContext | None = None,
    insecure: bool | None = None,
) -> Settings:
    """Replaces each argument that is None with the value of its environment variable."""
    if token and token_file:
        raise ValueError("pass either token or token_file, not both")
    if not isinstance(insecure, (bool, type(None))):  # the string "false" would disable the TLS check
        raise TypeError(f"insecure must be True or False, not {insecure!r}")
    if token is None and token_file is None:
        token, token_file = os.getenv("ORRERY_TOKEN"), os.getenv("ORRERY_TOKEN_FILE")
    if ca_file is None and ssl_context is None:
        ca_file = os.getenv("ORRERY_CA_FILE") or None
    return Settings(
        addresses=_addresses.normalize_all(os.getenv("ORRERY_ADDR", "") if addresses is None else addresses),
        token="" if token_file else (token or "").strip(),
        token_file=token_file or None,
        namespace=os.getenv("ORRERY_NAMESPACE", "") if namespace is None else namespace,
        ca_file=ca_file,
        ssl_context=ssl_context,
        insecure=os.getenv("ORRERY_INSECURE", "").lower() in ("1", "t", "true") if insecure is None else insecure,
    )


def resolve_config(addresses: str | Iterable[str] | None, *, timeout: float, **arguments: Any) -> Config:
    """Validates the arguments of a client's constructor. See resolve_settings for `arguments`."""
    if not 0 < timeout <= 86400:
        raise ValueError(f"timeout must be more than 0 and at most 86400 seconds, not {timeout!r}")
    settings = resolve_settings(addresses, **arguments)
    nodes, token_file = settings["addresses"], settings["token_file"]
    headers = {"User-Agent": "orrery-python/0.1.0"}
    if token := _addresses.read_token_file(token_file) if token_file else settings["token"]:
        _addresses.check_token(token)
        for address in () if settings["insecure"] else nodes:
            _addresses.check_secure(address)
        headers["Authorization"] = f"Bearer {token}"
    if namespace := settings["namespace"]:
        _addresses.check_header("the namespace", namespace)
        headers["Orrery-Namespace"] = namespace
    return Config(nodes, headers, _addresses.TlsConfig(settings["ca_file"], settings["ssl_context"]), timeout)
