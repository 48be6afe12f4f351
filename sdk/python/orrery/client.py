"""The HTTP clients. Client and AsyncClient have the same methods."""

from ._client.aio.client import AsyncClient
from ._client.sync.client_gen import Client

__all__ = ["AsyncClient", "Client"]
