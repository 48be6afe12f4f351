"""What an agent does when its heartbeats are not answered."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable

from ._addresses import TlsConfig
from ._http import ConnectionBroken, ConnectionPool, NotConnected

_PROBE_TIMEOUT = 1.0  # bounds the question whether nodes are ready, in seconds


async def is_leaderless(addresses: Iterable[str], tls: TlsConfig) -> bool:
    """Reports whether a node says that there is no leader, and none that it is ready."""
    probes = [asyncio.create_task(_probe_readiness(ConnectionPool(address, tls))) for address in addresses]
    said = set()
    try:
        for probe in asyncio.as_completed(probes, timeout=_PROBE_TIMEOUT):
            said.add(await probe)
            if "ready" in said:
                return False
    except asyncio.TimeoutError:
        pass
    finally:
        for task in probes:
            task.cancel()
    return "no_leader" in said


async def _probe_readiness(node: ConnectionPool) -> str:
    """Returns "ready", or the code of the node's problem; "" without either."""
    try:
        answer = await node.request("GET", "/readyz", {}, b"", repeat=False)
        try:
            return "ready" if answer.status == 200 else str(json.loads(await answer.read())["code"])
        finally:
            answer.close()
            node.close()
    except (NotConnected, ConnectionBroken, ValueError, KeyError, TypeError):
        return ""
