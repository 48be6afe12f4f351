"""Encodes the chunks of output that job and call handlers stream."""

from __future__ import annotations

import base64
from typing import Any, NamedTuple

from .. import _text
from . import result

# The fixed flow control cost of each chunk, in bytes. A chunk uses this much credit in addition to
# the size of its content.
CHUNK_OVERHEAD = 64

# The flow control window, in bytes. It applies in both directions:
#   - On each new connection, an attempt may send this much output before it needs more credit.
#   - When a call's handler needs more input, the agent lets the caller send this much more.
CREDIT_WINDOW = 256 << 10


class EncodedChunk(NamedTuple):
    field: bytes  # the encoded "data" or "bytes" member of the chunk message
    cost: int
    length: int  # size in the job's output, including the newline after a JSON value

    @classmethod
    def encode(cls, value: Any) -> EncodedChunk:
        """Encodes bytes as base64 and other values as JSON. Raises Failure if a node would
        reject the value.
        """
        if isinstance(value, (bytes, bytearray, memoryview)):
            result.check_size(memoryview(value).nbytes)
            raw = bytes(value)
            return cls(b'"bytes":"%s"' % base64.b64encode(raw), len(raw) + CHUNK_OVERHEAD, len(raw))
        data = result.encode_result(value)
        return cls(b'"data":' + data, len(data) + CHUNK_OVERHEAD, len(data) + 1)

    def message(self, **fields: int) -> bytes:
        return b'{"chunk":%s,%s}}' % (_text.encode_json(fields)[:-1], self.field)
