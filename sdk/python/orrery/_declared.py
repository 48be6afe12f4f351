"""The options that a task declares, which apply to its jobs from every route.

The agent sends them in its hello. If a job still arrives with one unset, because it was accepted
earlier, the agent hands the job back with the task's values.
See docs/reference/agent-protocol.md.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping
from typing import Any, NamedTuple

from . import _payloads, _text
from ._client import without
from ._client.submission import DEFAULT_ATTEMPTS, Submission, default_attempts

# The options that a task can declare, and their bits in a dispatch's "unset" field.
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
    "ordering_key": 131072,
    "ordering_key_from": 131072,
    "unique": 262144,
    "debounce": 524288,
    "collect": 1048576,
    "resources": 4194304,
    "delay": 0,  # the leader takes it from the hello
}

# The values that count as set, but have the effect of an omitted option.
NEUTRAL: Mapping[str, Any] = {
    "queue": "default",
    "priority": 4,
    "max_attempts": DEFAULT_ATTEMPTS,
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
_MAX_TOTAL_BYTES = 1 << 20


class Declaration(NamedTuple):
    """The options of one job type."""

    mask: int
    options: dict[str, Any]  # as in a request body

    def values_for(self, unset: int) -> dict[str, Any]:
        """Returns the options that a dispatch lacks."""
        return {name: value for name, value in self.options.items() if BITS[name] & unset}


def _covered(options: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the options that an agent can declare, except for empty ones that have no effect."""
    return {
        name: value
        for name, value in options.items()
        if name in BITS and (value or (name, value) in (("priority", 0), ("unique", {})))
    }


def declare(type: str, options: Mapping[str, Any]) -> Declaration:
    """Returns the declaration for a task's options. Raises ValueError if they are too large."""
    body = Submission(type, **_covered(options)).body()
    del body["type"]

    encoded = _payloads.encode_request(body)
    if len(encoded) > _MAX_BYTES:
        raise ValueError(f"the options of {type} have {len(encoded)} bytes; the limit is {_MAX_BYTES}")
    return Declaration(sum({BITS[name] for name in body}), _text.decode_json(encoded))


def hello_fields(declarations: Mapping[str, Declaration]) -> dict[str, Any]:
    """Returns the hello's part. It is the same in every process of a program, so that nodes store one copy."""
    options = {type: declared.options for type, declared in sorted(declarations.items()) if declared.options}
    return {"declarations": options} if options else {}


def check_total_size(declarations: Mapping[str, Declaration]) -> None:
    """Raises ValueError if the declarations do not fit into a hello."""
    if (size := len(_payloads.encode_request(hello_fields(declarations)))) > _MAX_TOTAL_BYTES:
        raise ValueError(
            f"the options of all tasks have {size} bytes, and the limit is {_MAX_TOTAL_BYTES}; "
            "shorten task_defaults, or divide the tasks between several apps"
        )


def keep_removals(job: Submission, declared: Mapping[str, Any]) -> None:
    """Sets each declared option that a job lacks to its neutral value, so that the cluster does not restore it.

    Submission.body lists the options that have no such value in `without`. Raises ValueError if it cannot.
    """
    job._declared_options = tuple(_covered(declared))
    for name in job._declared_options:
        if name in without.NAMES or getattr(job, name) or getattr(job, _ALTERNATIVES.get(name, name)):
            continue
        if name not in NEUTRAL:
            raise ValueError(f"cannot remove {name} from one job, because {job.type} declares it; set another value")
        if getattr(job, name) is not None:
            continue
        if name == "max_attempts":
            job.max_attempts = default_attempts(vars(job))
            job._has_default_attempts = True
        else:
            setattr(job, "fairness_key" if name == "fairness_key_from" else name, copy.copy(NEUTRAL[name]))
