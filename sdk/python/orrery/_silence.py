"""What an agent does when its heartbeats are not answered."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable

from ._addresses import Tls
from ._http import Broken, NotConnected, Pool

_PROBE = 1.0  # bounds the question whether nodes are ready, in seconds


async def leaderless(addresses: Iterable[str], tls: Tls) -> bool:
    """Reports whether a node says that there is no leader, and none that it is ready."""
    probes = [asyncio.create_task(_probe(Pool(address, tls))) for address in addresses]
    said = set()
    try:
        for probe in asyncio.as_completed(probes, timeout=_PROBE):
            said.add(await probe)
            if "ready" in said:
                return False
    except asyncio.TimeoutError:
        pass
    finally:
        for task in probes:
            task.cancel()
    return "no_leader" in said


async def _probe(node: Pool) -> str:
    """Returns "ready", or the code of the node's problem; "" without either."""
    try:
        answer = await node.request("GET", "/readyz", {}, b"", repeat=False)
        try:
            return "ready" if answer.status == 200 else str(json.loads(await answer.read())["code"])
        finally:
            answer.close()
            node.close()
    except (NotConnected, Broken, ValueError, KeyError, TypeError):
        return ""
