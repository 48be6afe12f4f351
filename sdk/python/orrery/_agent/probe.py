"""Checks /readyz at several addresses concurrently."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncGenerator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, suppress

from .._addresses import NodeList
from .._client.endpoint import exchange
from .._client.request import Request
from .._credentials import TlsConfig
from ..errors import Error

_PROBE_TIMEOUT = 1.0  # seconds


async def find_ready(addresses: Sequence[str], tls: TlsConfig) -> list[str]:
    """Returns the addresses that are ready, in their given order."""
    ready = {address async for address, status in _probe_all(addresses, tls) if status == "ready"}
    return [address for address in addresses if address in ready]


async def is_leaderless(nodes: NodeList, tls: TlsConfig) -> bool:
    """Reports whether the cluster appears to have no leader.

    That is the case if no node is ready and at least one node responds with the error code
    no_leader.

    A ready address is preferred for the next connection. The rest of the lease is too short for
    several connections that time out.
    """
    leaderless = False
    async with aclosing(_probe_all(list(nodes), tls)) as statuses:
        async for address, status in statuses:
            if status == "ready":
                nodes.prefer(address)
                return False
            leaderless = leaderless or status == "no_leader"
    return leaderless


async def _probe_all(addresses: Sequence[str], tls: TlsConfig) -> AsyncGenerator[tuple[str, str], None]:
    """Yields each address that responds in time, with its status."""

    def check(address: str) -> tuple[str, str]:
        return address, _probe_readiness(address, tls)

    loop = asyncio.get_running_loop()
    threads = ThreadPoolExecutor(len(addresses) or 1, "orrery-probe")  # the default executor has too few threads
    probes = [loop.run_in_executor(threads, check, address) for address in addresses]
    threads.shutdown(wait=False)
    try:
        with suppress(asyncio.TimeoutError):
            for probe in asyncio.as_completed(probes, timeout=_PROBE_TIMEOUT):
                yield await probe
    finally:
        for task in probes:
            task.cancel()


def _probe_readiness(address: str, tls: TlsConfig) -> str:
    """Returns "ready", the node's error code, or "" if there is no usable response."""
    try:
        status, _, body = exchange(address, tls, Request("GET", "/readyz"), _PROBE_TIMEOUT)
        return "ready" if status == 200 else str(json.loads(body)["code"])
    except (Error, OSError, ValueError, KeyError, TypeError):
        return ""
