"""The token and TLS settings of a client or agent. Their files may be replaced at any time."""

from __future__ import annotations

import os
import re
import ssl
from contextlib import suppress
from pathlib import Path


def check_token(token: str) -> None:
    if any(c <= " " or c >= "\x7f" for c in token):
        raise ValueError("the token must contain only printable ASCII characters and no spaces")


def read_token_file(file: str | os.PathLike[str]) -> str:
    """Returns the first token in a file. Each line is blank, a comment, "TOKEN" or "NAME: TOKEN"."""
    for line in Path(file).read_text(encoding="utf-8-sig").splitlines():
        if not line.lstrip().startswith("#") and (token := line.split(":", 1)[-1].strip()):
            check_token(token)
            return token
    raise ValueError(f"token file {file} contains no token")


class TokenSource:
    """A fixed token, or the token in a file. It is safe for concurrent use."""

    def __init__(self, token: str, file: str | os.PathLike[str] | None) -> None:
        check_token(token)
        self._token = token
        self._file = os.path.abspath(file) if file else None
        self.is_set = bool(token or file)

    def get(self) -> str:
        """Returns the current token, or "". It raises OSError or ValueError only if the file has never been valid."""
        if self._file and not self._token:
            self._token = read_token_file(self._file)
        elif self._file and os.path.isfile(self._file):  # a pipe can be read only once
            with suppress(OSError, ValueError):
                self._token = read_token_file(self._file)
        return self._token


class TlsConfig:
    """Holds the TLS settings for HTTPS addresses.

    The SSL context is created on first use, because loading the system's CA certificates
    takes about 100 ms.
    """

    def __init__(self, ca_file: str | None, context: ssl.SSLContext | None) -> None:
        if context is not None and ca_file is not None:
            raise ValueError("pass either ca_file or ssl_context, not both")
        if ca_file and not os.path.exists(ca_file):
            raise ValueError(f"the CA file {ca_file} does not exist")
        self._ca_file = os.path.abspath(ca_file) if ca_file else None
        self._ca_contents = b""
        self._context = context
        self.is_custom = bool(ca_file or context)

    def trust_cluster_ca(self, der: bytes) -> None:
        """Trusts only the given CA. Host names are not checked, because a cluster's CA issues
        certificates only to the cluster's own nodes.
        """
        context = ssl.create_default_context(cadata=der)
        context.check_hostname = False
        self._context = context

    def trusted_cluster_cas(self) -> list[str]:
        """Returns the cluster key ID in the name of each trusted CA that belongs to a cluster."""
        try:
            certificates = self._context.get_ca_certs() if self._context else []
        except NotImplementedError:  # a context from the truststore package
            return []
        return sorted(set(re.findall(r"Orrery HTTPS CA (\w+)", str(certificates))))

    def context(self, address: str) -> ssl.SSLContext | None:
        """Returns the SSL context for a new connection to an HTTPS address, or None for plain HTTP."""
        if not address.startswith("https://"):
            return None
        if self._ca_file and os.path.isfile(self._ca_file):
            with suppress(OSError):  # includes the SSLError for an empty file
                contents = Path(self._ca_file).read_bytes()
                if contents != self._ca_contents:
                    self._context = ssl.create_default_context(cafile=self._ca_file)
                    self._ca_contents = contents
        if self._context is None:
            self._context = ssl.create_default_context(cafile=self._ca_file)
        return self._context
