"""Applies a retry policy to a failed step as a node does, but without jitter."""

from __future__ import annotations

import re
from collections.abc import Iterator

from .._agent.steps.history import Message

_UNIT_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000}
_DURATION_PART = re.compile(r"([\d.]+)(ms|[smhdw])")
_MAX_EXPONENT = 64  # prevents a float overflow


def is_retryable(policy: Message, error: Message) -> bool:
    if error.get("permanent") or any(_matches(pattern, error) for pattern in policy.get("except", ())):
        return False
    return not policy.get("on") or any(_matches(pattern, error) for pattern in policy["on"])


def delay_ms(policy: Message, failures: int) -> int:
    if delays := policy.get("delays"):
        return parse_ms(delays[min(failures, len(delays)) - 1])
    exponential = policy.get("multiplier", 2) ** min(failures - 1, _MAX_EXPONENT)
    factor = {"fixed": 1, "linear": failures}.get(policy.get("backoff", ""), exponential)
    initial = parse_ms(policy.get("initial", "1s"))
    return int(min(initial * factor, max(initial, parse_ms(policy.get("max", "10m")))))


def parse_ms(duration: str) -> int:
    return round(sum(float(number) * _UNIT_MS[unit] for number, unit in _DURATION_PART.findall(duration)))


def _matches(pattern: str, error: Message) -> bool:
    kind, has_message, message = pattern.partition(": ")
    if kind in error.get("base_kinds", ()):
        return not has_message or _glob(message, error["message"])

    texts = error["kind"], f"{error['kind']}: {error['message']}"
    return pattern in _codes(error) or any(_glob(pattern, text) for text in texts)


def _codes(error: Message) -> Iterator[str]:
    if exit_code := error.get("exit_code"):
        yield f"exit:{exit_code}"
    if status := error.get("http_status"):
        yield from (f"http:{status}", f"http:{status // 100}xx")


def _glob(pattern: str, text: str) -> bool:
    return re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text, re.DOTALL) is not None
