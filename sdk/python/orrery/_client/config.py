"""Resolves the connection settings of a client or agent from its arguments and the environment."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, TypedDict

from .. import _addresses, _ignored
from .._credentials import TlsConfig, TokenSource
from .._submission_gen import Duration
from .endpoint import Endpoint
from .values import to_seconds

_DEFAULT_ENQUEUE_TIMEOUT = 5.0  # seconds
_UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600}
_DURATION_PART = r"(\d*\.?\d+)(ms|s|m|h)"


@dataclass(frozen=True)
class Config:
    endpoints: list[Endpoint]
    headers: dict[str, str]
    token: TokenSource
    timeout: float  # seconds
    enqueue_timeout: float  # seconds
    enqueue_timeout_grows: bool  # with the size of the request, which only the default does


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

    urls = _addresses.normalize_all(os.getenv("ORRERY_ADDR", "") if addresses is None else addresses)
    default_ca_file = os.getenv("ORRERY_CA_FILE") or None
    if ca_file is None and ssl_context is None:
        ca_file = default_ca_file
    elif (ssl_context or ca_file not in ("", default_ca_file)) and not any(url.startswith("https:") for url in urls):
        _ignored.warn(["ssl_context" if ssl_context else "ca_file"], "because no address starts with https://")

    return Settings(
        addresses=urls,
        token="" if token_file else (token or "").strip(),
        token_file=token_file or None,
        namespace=os.getenv("ORRERY_NAMESPACE", "") if namespace is None else namespace,
        ca_file=ca_file,
        ssl_context=ssl_context,
        insecure=os.getenv("ORRERY_INSECURE", "").lower() in ("1", "t", "true") if insecure is None else insecure,
    )


def resolve_credentials(settings: Settings) -> tuple[TokenSource, TlsConfig]:
    """Validates the settings. It does not read the token file."""
    token = TokenSource(settings["token"], settings["token_file"])
    _addresses.check_header("the namespace", settings["namespace"])
    if token.is_set and not settings["insecure"]:
        for address in settings["addresses"]:
            _addresses.check_secure(address)
    return token, TlsConfig(settings["ca_file"], settings["ssl_context"])


def resolve_config(
    addresses: str | Iterable[str] | None, *, timeout: float, enqueue_timeout: Duration | str | None, **arguments: Any
) -> Config:
    """Validates the arguments of a client's constructor. See resolve_settings for `arguments`."""
    if enqueue_timeout is None and (variable := os.getenv("ORRERY_ENQUEUE_TIMEOUT")):
        enqueue_timeout = parse_timeout("ORRERY_ENQUEUE_TIMEOUT", variable)
    settings = resolve_settings(addresses, **arguments)
    token, tls = resolve_credentials(settings)
    token.get()
    headers = {"User-Agent": "orrery-python/0.3.0"}
    if namespace := settings["namespace"]:
        headers["Orrery-Namespace"] = namespace
    return Config(
        [Endpoint(address, tls) for address in settings["addresses"]],
        headers,
        token,
        parse_timeout("timeout", timeout),
        parse_timeout("enqueue_timeout", _DEFAULT_ENQUEUE_TIMEOUT if enqueue_timeout is None else enqueue_timeout),
        enqueue_timeout_grows=enqueue_timeout is None,
    )


def parse_timeout(name: str, value: Duration | str) -> float:
    """Converts seconds, a timedelta or a string such as "1m30s" to seconds."""
    if not isinstance(value, str):
        seconds = to_seconds(value)
    elif re.fullmatch(f"({_DURATION_PART})+", value):
        seconds = sum(float(number) * _UNIT_SECONDS[unit] for number, unit in re.findall(_DURATION_PART, value))
    else:
        raise ValueError(f'{name} must be a duration such as "5s", not {value!r}')
    if not 0 < seconds <= 86400:
        raise ValueError(f"{name} must be more than 0 and at most 86400 seconds, not {value!r}")
    return seconds
