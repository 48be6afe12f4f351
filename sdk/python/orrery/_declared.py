"""The options that a task declares, which apply to its jobs from every route.

If a job arrives with such an option unset, the agent hands the job back with the task's values.
See docs/reference/agent-protocol.md.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping
from typing import Any, NamedTuple

from . import _payloads, _text
from ._client.submission import Submission

# The bits of a dispatch's "unset" field. The options that are missing here act at submission.
BITS = {
    "queue": 1,
    "priority": 2,
    "max_attempts": 4,
    "retry": 8,
    "timeout": 16,
    "lease": 32,
    "tags": 64,
    "concurrency": 128,
    "rate": 256,
    "fairness_key": 512,
    "fairness_key_from": 512,
    "requires": 1024,
    "placement": 2048,
    "on_failure": 4096,
    "retention": 8192,
    "secrets": 16384,
    "metadata": 32768,
    "expires_in": 65536,
}

# The values that count as set, but have the effect of an omitted option.
NEUTRAL: Mapping[str, Any] = {
    "queue": "default",
    "priority": 4,
    "max_attempts": 5,
    "retry": {},
    "tags": (),
    "concurrency": (),
    "rate": (),
    "fairness_key": "",
    "fairness_key_from": "",
    "requires": "",
    "placement": "",
    "on_failure": "",
}

# Options that replace each other.
_ALTERNATIVES = {"fairness_key": "fairness_key_from", "fairness_key_from": "fairness_key", "expires_in": "expires_at"}

_MAX_BYTES = 16 << 10


class Declaration(NamedTuple):
    """What an agent needs to hand back the jobs of one type."""

    mask: int
    options: dict[str, Any]  # as in a request body


def _covered(options: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the options that an agent can supply, except for empty ones. Zero is a priority like any other."""
    return {
        name: value for name, value in options.items() if name in BITS and (value or (name, value) == ("priority", 0))
    }


def declare(type: str, options: Mapping[str, Any]) -> Declaration:
    """Returns the declaration for a task's options. Raises ValueError if they are too large."""
    body = Submission(type, **_covered(options)).body()
    del body["type"]

    encoded = _payloads.encode_request(body)
    if len(encoded) > _MAX_BYTES:
        raise ValueError(f"the options of {type} have {len(encoded)} bytes; the limit is {_MAX_BYTES}")
    return Declaration(sum({BITS[name] for name in body}), _text.decode_json(encoded))


def keep_removals(job: Submission, declared: Mapping[str, Any]) -> None:
    """Sets each declared option that a job lacks to its neutral value, so that no agent restores the option.

    Raises ValueError if the option has no such value.
    """
    for name in _covered(declared):
        if getattr(job, name) or getattr(job, _ALTERNATIVES.get(name, name)):
            continue
        if name not in NEUTRAL:
            raise ValueError(f"cannot remove {name} from one job, because {job.type} declares it; set another value")
        if getattr(job, name) is None:
            setattr(job, "fairness_key" if name == "fairness_key_from" else name, copy.copy(NEUTRAL[name]))
