"""What handlers send while they work: parts of an answer, and the output of a job."""

from __future__ import annotations

import base64
from typing import Any, NamedTuple

from . import _result, _text

# What a chunk costs besides its text and data, in bytes.
CHUNK_OVERHEAD = 64

# The credit that an attempt's output begins with on each connection, and the most that a call's input may have.
CREDIT_WINDOW = 256 << 10


class EncodedChunk(NamedTuple):
    field: bytes  # as it stands in a chunk
    cost: int
    length: int  # in a job's output, where a newline follows each JSON value

    @classmethod
    def encode(cls, value: Any) -> EncodedChunk:
        """Encodes bytes as they are and anything else as JSON. Raises a Failure for what no node takes."""
        if isinstance(value, (bytes, bytearray, memoryview)):
            raw = bytes(value)
            _result.check_size(raw)
            return cls(b'"bytes":"%s"' % base64.b64encode(raw), len(raw) + CHUNK_OVERHEAD, len(raw))
        data = _result.encode_result(value)
        return cls(b'"data":' + data, len(data) + CHUNK_OVERHEAD, len(data) + 1)

    def message(self, **fields: int) -> bytes:
        return b'{"chunk":%s,%s}}' % (_text.encode_json(fields)[:-1], self.field)
