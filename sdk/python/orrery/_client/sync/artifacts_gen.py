# Code generated from ../aio/artifacts.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""The client's methods for artifacts, which are files identified by their SHA-256 digest."""

from __future__ import annotations

import hashlib
import io
import os
import tempfile
import time
from collections.abc import Generator, Iterator
from contextlib import closing
from pathlib import Path
from typing import IO

from ..._submission_gen import Duration
from ...errors import Error, Internal, Invalid
from ...records import Artifact
from ..request import Request, api_path
from ..retries import Backoff
from ..values import format_duration
from . import runtime
from .base_gen import BaseClient

_CHUNK_BYTES = 256 << 10
_REPLICATION_WAIT = 120.0  # seconds that a node may need to copy an upload to the other nodes


class ArtifactMethods(BaseClient):
    def upload_artifact(
        self,
        source: str | os.PathLike[str] | bytes | IO[bytes],
        *,
        name: str | None = None,
        retention: Duration | str | None = None,
    ) -> Artifact:
        """Stores a file in the cluster. If the artifact exists, only its retention is renewed.

        The content is streamed twice: to compute the digest, and to send it. If a node fails,
        the upload starts again on the next node.

        Args:
            source: A path, the content as bytes, or a seekable binary file, which is read from
                its current position.
            name: A label of up to 255 bytes. For a path, it defaults to the file name.
            retention: How long to keep the artifact, at least a minute. It defaults to the
                cluster's artifact_retention setting.

        Raises:
            TooLarge: The content exceeds the cluster's size limit.
            Invalid: The content changed during the upload (code "checksum_mismatch").
        """
        if isinstance(source, (str, os.PathLike)):
            with open(source, "rb") as file:
                return self.upload_artifact(file, name=name or Path(source).name, retention=retention)
        upload = runtime.run_blocking(_Upload, io.BytesIO(source) if isinstance(source, bytes) else source)
        request = Request(
            "PUT",
            api_path("artifacts", upload.digest),
            query={"name": name, "retention": None if retention is None else format_duration(retention)},
            headers={"Content-Type": "application/octet-stream", "Content-Length": str(upload.size)},
            wait=_REPLICATION_WAIT,
        )
        request.content = upload
        transport = self._transports.get()
        return Artifact(transport.send(request))

    def download_artifact(self, digest: str, path: str | os.PathLike[str]) -> None:
        """Writes an artifact to a file with mode 0600. See stream_artifact() for the errors.

        The file is created or replaced only after the whole content has been verified.
        """
        descriptor, partial = tempfile.mkstemp(dir=Path(path).parent, suffix=".partial")
        try:
            with open(descriptor, "wb") as file:
                with closing(self.stream_artifact(digest)) as chunks:
                    for chunk in chunks:
                        runtime.run_blocking(file.write, chunk)
                file.flush()
                runtime.run_blocking(os.fsync, descriptor)
            os.replace(partial, path)
        finally:
            Path(partial).unlink(missing_ok=True)

    def stream_artifact(self, digest: str) -> Generator[bytes, None, None]:
        """Yields an artifact's content. An interrupted transfer is resumed for up to a minute.

        The checksum is verified after the last chunk, so do not trust the content before then.

        Raises:
            NotFound: The artifact does not exist.
            Internal: The content does not match the digest (code "checksum_mismatch").
        """
        path = api_path("artifacts", digest, "content")
        checksum, offset, backoff = hashlib.sha256(), 0, Backoff()
        while True:
            request = Request(
                "GET", path, headers={"Accept": "*/*"} | ({"Range": f"bytes={offset}-"} if offset else {})
            )
            transport = self._transports.get()
            try:
                with closing(transport.stream(request)) as response:
                    if offset and response.status != 206:
                        raise Internal(f"cannot resume {digest}: a proxy ignored the Range header", code="bad_response")
                    while chunk := response.read_chunk():
                        checksum.update(chunk)
                        offset += len(chunk)
                        backoff.reset()
                        yield chunk
                break
            except Error as exc:
                runtime.sleep(backoff.delay_or_raise(exc))
        if (actual := f"sha256:{checksum.hexdigest()}") != digest:
            raise Internal(
                f"the content of {digest} has the digest {actual}", code="checksum_mismatch", hint="download it again"
            )

    def artifact(self, digest: str) -> Artifact:
        """Returns an artifact's metadata. Raises NotFound if it does not exist."""
        return Artifact(self._send("GET", api_path("artifacts", digest)))

    def artifacts(self, *, limit: int | None = None) -> Generator[Artifact, None, None]:
        """Yields the namespace's artifacts, ordered by digest."""
        return self._paginate(Artifact, "/v1/artifacts", {}, limit)

    def delete_artifact(self, digest: str) -> None:
        """Deletes an artifact immediately, even if a job or run refers to it."""
        self._send("DELETE", api_path("artifacts", digest))


class _Upload:
    """A request body that reads a file from the same position for every try."""

    def __init__(self, file: IO[bytes]) -> None:
        if not file.seekable():
            raise ValueError("the artifact's file is not seekable: copy it to a temporary file first")
        self._file, self._start = file, file.tell()
        checksum = hashlib.sha256()
        while chunk := file.read(_CHUNK_BYTES):
            checksum.update(chunk)
        self.digest = f"sha256:{checksum.hexdigest()}"
        self.size = file.tell() - self._start
        self.progressed_at = 0.0  # when a try last got further than all earlier ones; this extends the deadline
        self._min_remaining = self.size

    def __iter__(self) -> Iterator[bytes]:
        self._file.seek(self._start)
        remaining = self.size
        while remaining:
            if not (chunk := self._file.read(min(remaining, _CHUNK_BYTES))):
                raise Invalid("the file was truncated during the upload", code="checksum_mismatch")
            remaining -= len(chunk)
            if remaining < self._min_remaining:
                self._min_remaining = remaining
                self.progressed_at = time.monotonic()
            yield chunk
