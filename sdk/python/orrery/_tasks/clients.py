"""The clients through which tasks reach a cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any

from .._client.job_client import AsyncJobClient, JobClient
from ..client import AsyncClient, Client
from ..records import Submission


class Clients:
    """Creates an app's clients on first use, so that importing tasks needs no configuration."""

    def __init__(self, settings: Mapping[str, Any], enqueue_timeout: float | None = None) -> None:
        self.settings = settings  # keyword arguments that the clients and Agent have in common
        self._enqueue_timeout = enqueue_timeout
        self.substitutes: tuple[JobClient, AsyncJobClient] | None = None  # set by JobRecorder
        self.known_names = {"default"}  # the job types and queues of the app's tasks
        self.enqueue_hooks: list[Callable[[Submission], object]] = []
        self.before_recording: list[Callable[[], None]] = []

    def record_committed(self) -> None:
        """Passes the jobs of finished atomic blocks to the recorder. Django's TestCase runs no commit hooks."""
        callbacks, self.before_recording = self.before_recording, []  # a callback can call this method
        for callback in callbacks:
            callback()
        self.before_recording[:0] = callbacks

    def configure(self, settings: Mapping[str, Any]) -> None:
        """Replaces the settings and discards the clients. No request may be in flight."""
        self.settings = settings
        vars(self).pop("async_client", None)
        if client := vars(self).pop("client", None):
            client.close()

    @cached_property
    def client(self) -> Client:
        client = Client(**self.settings, enqueue_timeout=self._enqueue_timeout)
        client._known_names = self.known_names
        return client

    @cached_property
    def async_client(self) -> AsyncClient:
        client = AsyncClient(**self.settings, enqueue_timeout=self._enqueue_timeout)
        client._known_names = self.known_names
        return client

    @property
    def job_client(self) -> JobClient:
        return self.substitutes[0] if self.substitutes else self.client

    @property
    def async_job_client(self) -> AsyncJobClient:
        return self.substitutes[1] if self.substitutes else self.async_client
