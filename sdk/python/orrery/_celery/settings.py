"""Reads Orrery's settings from Celery's broker URL and transport options."""

from __future__ import annotations

from typing import Any

from celery.exceptions import ImproperlyConfigured
from kombu.utils.url import parse_url

from .._client.config import parse_timeout

_DEFAULT_PORT = 7700
_DEFAULT_LEASE = "5m"


def connection_arguments(connection: Any) -> dict[str, Any]:
    """Returns the arguments of Client and Agent for a kombu.Connection. None selects the environment's value."""
    if connection.userid:  # Celery logs a URL's user name, and hides only its password
        raise ImproperlyConfigured("put a colon before the token in the broker URL, as in orrerys://:TOKEN@HOST:7700")

    nodes = [{"transport": connection.transport_cls, "hostname": connection.hostname, "port": connection.port}]
    nodes += [parse_url(url) for url in connection.alt]
    use_tls = bool(connection.ssl) or any(node["transport"] == "orrerys" for node in nodes)
    addresses = tuple(_address(node, use_tls) for node in nodes if node["hostname"])

    options = connection.transport_options
    ssl = connection.ssl if isinstance(connection.ssl, dict) else {}
    return {
        "addresses": addresses or None,
        "token": connection.password or None,
        "token_file": options.get("token_file"),
        "namespace": (connection.virtual_host or "").strip("/") or None,
        "ca_file": options.get("ca_file") or ssl.get("ca_certs") or ssl.get("ssl_ca_certs"),
        "insecure": options.get("insecure"),
    }


def _address(node: dict[str, Any], use_tls: bool) -> str:
    host = f"[{node['hostname']}]" if ":" in node["hostname"] else node["hostname"]
    return f"{'https' if use_tls else 'http'}://{host}:{node['port'] or _DEFAULT_PORT}"


def lease(connection: Any) -> float:
    """Returns the lease of a kombu.Connection's jobs, in seconds."""
    return parse_timeout("the transport option lease", connection.transport_options.get("lease", _DEFAULT_LEASE))
