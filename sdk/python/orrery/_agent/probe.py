"""Probes nodes to find out whether the cluster has a leader.

The agent runs these probes when its heartbeats are not being acknowledged.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable

from .._addresses import TlsConfig
from .._http import ConnectionBroken, ConnectionPool, NotConnected

_PROBE_TIMEOUT = 1.0  # seconds


async def is_leaderless(addresses: Iterable[str], tls: TlsConfig) -> bool:
    """Reports whether the cluster appears to have no leader.

    That is the case if no node is ready and at least one node responds with the error code
    no_leader.
    """
    probes = [asyncio.create_task(_probe_readiness(ConnectionPool(address, tls))) for address in addresses]
    statuses = set()
    try:
        for probe in asyncio.as_completed(probes, timeout=_PROBE_TIMEOUT):
            statuses.add(await probe)
            if "ready" in statuses:
                return False
    except asyncio.TimeoutError:
        pass
    finally:
        for task in probes:
            task.cancel()
    return "no_leader" in statuses


async def _probe_readiness(node: ConnectionPool) -> str:
    """Returns "ready", the node's error code, or "" if there is no usable response."""
    try:
        response = await node.request("GET", "/readyz", {}, b"", retryable=False)
        try:
            return "ready" if response.status == 200 else str(json.loads(await response.read())["code"])
        finally:
            response.close()
            node.close()
    except (NotConnected, ConnectionBroken, ValueError, KeyError, TypeError):
        return ""
