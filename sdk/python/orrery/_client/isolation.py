"""Keeps every client in the process away from real clusters while a test runs. orrery.testing sets this state."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .config import Config
    from .job_client import AsyncJobClient, JobClient
    from .request import Request

    Recorders = tuple[JobClient, AsyncJobClient]

# The addresses of the running temporary nodes, which tests may use.
test_nodes: set[str] = set()

# One entry for each active call of isolate().
_scopes: list[Recorders | None] = []


@contextlib.contextmanager
def isolate(recorders: Recorders | None = None) -> Iterator[None]:
    """Rejects the requests to real clusters, except for those that the recorders can serve."""
    _scopes.append(recorders)
    try:
        yield
    finally:
        _scopes.remove(recorders)


def active_recorders() -> Recorders | None:
    return next(filter(None, reversed(_scopes)), None)


def recorders_for(addresses: Iterable[str]) -> Recorders | None:
    """Returns the recorders that replace the cluster with these addresses, if any."""
    return active_recorders() if _scopes and not test_nodes.issuperset(addresses) else None


def check(request: Request, config: Config) -> None:
    """Raises RuntimeError if a test is about to send a request to a real cluster."""
    for endpoint in config.endpoints if _scopes else ():
        if endpoint.address in test_nodes:
            continue
        fix = "record the job with orrery_jobs or a JobRecorder, or use the client of a temporary node"
        if active_recorders():
            fix = "the recorder can only submit, read, find, wait for and cancel jobs, so use a temporary node"
        raise RuntimeError(f"a test must not send {request.method} {request.target} to {endpoint.address}; {fix}")
