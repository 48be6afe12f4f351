"""Probes nodes to find out whether the cluster has a leader.

The agent runs these probes when its heartbeats are not being acknowledged.
"""

from __future__ import annotations

import asyncio
import http.client
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from urllib.parse import urlsplit

from .._addresses import NodeList, TlsConfig

_PROBE_TIMEOUT = 1.0  # seconds


async def is_leaderless(nodes: NodeList, tls: TlsConfig) -> bool:
    """Reports whether the cluster appears to have no leader.

    That is the case if no node is ready and at least one node responds with the error code
    no_leader.

    A ready node becomes the next one to try. The rest of the lease is too short for a connection
    that times out, and the list may contain the failed node under a second address.
    """

    def check(address: str) -> tuple[str, str]:
        return address, _probe_readiness(address, tls)

    loop = asyncio.get_running_loop()
    threads = ThreadPoolExecutor(len(nodes) or 1, "orrery-probe")  # handlers may fill the default executor
    probes = [loop.run_in_executor(threads, check, address) for address in nodes]
    threads.shutdown(wait=False)
    statuses = set()
    try:
        for probe in asyncio.as_completed(probes, timeout=_PROBE_TIMEOUT):
            address, status = await probe
            if status == "ready":
                nodes.try_next(address)
                return False
            statuses.add(status)
    except asyncio.TimeoutError:
        pass
    finally:
        for task in probes:
            task.cancel()
    return "no_leader" in statuses


def _probe_readiness(address: str, tls: TlsConfig) -> str:
    """Returns "ready", the node's error code, or "" if there is no usable response."""
    url = urlsplit(address)
    try:
        connection = (
            http.client.HTTPSConnection(url.netloc, timeout=_PROBE_TIMEOUT, context=tls.context(address))
            if url.scheme == "https"
            else http.client.HTTPConnection(url.netloc, timeout=_PROBE_TIMEOUT)
        )
        with closing(connection):
            connection.request("GET", f"{url.path}/readyz")
            with connection.getresponse() as response:
                return "ready" if response.status == 200 else str(json.loads(response.read(4096))["code"])
    except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError):
        return ""
