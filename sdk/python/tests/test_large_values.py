"""Tests that the work for a handler's value is limited by what can be stored."""

from __future__ import annotations

import builtins
import collections
import dataclasses
import subprocess
import tracemalloc
import unittest
import urllib.error
from collections.abc import Callable
from typing import Any
from unittest import mock

from orrery import _text
from orrery._agent import describe, result


@dataclasses.dataclass
class Batch:
    rows: Any


class BatchError(Exception):
    def __init__(self, rows: Any) -> None:
        super().__init__()
        self.rows = rows

    def __str__(self) -> str:
        return f"invalid rows: {self.rows}"


class UploadError(Exception):
    def __init__(self, token: str, rows: Any) -> None:
        self.token, self.rows = token, rows

    def __str__(self) -> str:
        return "the upload failed"


class LargeValueTest(unittest.TestCase):
    def call_with_little_memory(self, function: Callable[..., Any], *args: Any) -> Any:
        tracemalloc.start()
        try:
            result = function(*args)
            self.assertLess(tracemalloc.get_traced_memory()[1], 2 << 20)
            return result
        finally:
            tracemalloc.stop()

    def test_only_the_start_and_end_of_a_huge_text_are_logged(self) -> None:
        for middle in "\n" * 1_000_000, "é" * 4_000_000:
            text = f"first\n{middle}\nlast\n"
            lines = self.call_with_little_memory(_text.split_lines, text)
            self.assertEqual((lines[0], lines[-1]), ("first", "last"))
            self.assertIn(f"… (the middle of this text was dropped; {len(text.encode())} bytes total)", lines)
        self.assertEqual(_text.split_lines("line\n" * 16384), ["line"] * 16384)

    def test_a_huge_result_is_not_encoded(self) -> None:
        shared: Any = "x" * 100
        for _ in range(16):
            shared = [shared, shared]
        for value in "x" * 4_000_000, bytearray(4_000_000), {"list": [0] * 2_000_000}, shared:
            outcome = self.call_with_little_memory(result.build_outcome, value, None, None, "")
            self.assertEqual(outcome.fields["error"]["kind"], "result_too_large")

    def test_a_result_at_the_limit_is_encoded(self) -> None:
        for value in "x" * (_text.MAX_PAYLOAD - 2), {"k": ["x" * (_text.MAX_PAYLOAD - 14), 0, 9]}:
            self.assertEqual(len(result.encode_result(value)), _text.MAX_PAYLOAD)

    def test_a_huge_error_message_is_shortened_before_formatting(self) -> None:
        error = ValueError("é\n" * 2_000_000)
        error.__cause__ = OSError("\n" * 4_000_000)
        details = self.call_with_little_memory(result.build_outcome, None, error, None, "").fields["error"]
        self.assertTrue(details["message"].endswith("… (6000000 bytes total)"))
        self.assertIn("… (4000000 bytes total)", details["stack"])

    def test_small_exceptions_keep_their_messages(self) -> None:
        cycle: list[Any] = [1]
        cycle.append(cycle)
        with_response = OSError(2, "not found")
        vars(with_response)["response"] = bytes(4_000_000)
        for error in (
            ValueError("invalid", cycle, Batch([1.5]), int, len, object()),
            RuntimeError(KeyError("name")),
            BatchError([1]),
            subprocess.CalledProcessError(1, ["false"]),
            with_response,
            UploadError("secret", [1] * 10_000),
            subprocess.CalledProcessError(1, ["false"], bytes(4_000_000)),
            RuntimeError(subprocess.CalledProcessError(1, ["false"], bytes(4_000_000))),
            UnicodeDecodeError("utf-8", bytes(4_000_000), 0, 1, "invalid start byte"),
        ):
            outcome = result.build_outcome(None, error, None, "")
            assert outcome is not None
            self.assertEqual(outcome.fields["error"]["message"], str(error))

    def test_arguments_that_a_custom_message_hides_are_not_shown(self) -> None:
        class CountError(Exception):
            def __str__(self) -> str:
                return f"invalid total {sum(self.args[1])}"

        self.assertEqual(describe.message(CountError("secret", [1] * 10_000)), "<CountError too large to display>")

    def test_a_long_chain_keeps_its_root_cause(self) -> None:
        error = ValueError("root cause")
        for _ in range(30):
            cause, error = error, ValueError("retry")
            error.__cause__ = cause
        self.assertTrue(describe.stack(error).startswith("ValueError: root cause"))

    @mock.patch.object(describe, "_PART_OVERHEAD", 4096)  # measuring is slow under tracemalloc
    def test_huge_exception_arguments_and_groups_are_not_formatted(self) -> None:
        big = "x" * 4_000_000
        friends: list[list[Any]] = [[] for _ in range(10)]
        for user in friends:
            user += [other for other in friends if other is not user]
        noted = ValueError()
        vars(noted)["__notes__"] = [[big]]
        errors: list[BaseException] = [
            ValueError("invalid user", friends[0]),
            RuntimeError(ValueError([big])),
            ValueError(Batch(["x" * 100_000] * 50)),
            ValueError(collections.deque([big])),
            ValueError({big: 1}),
            BatchError([big]),
            RuntimeError(BatchError([big])),
            urllib.error.URLError([big]),  # type: ignore[arg-type]
            OSError(1, "failed", big),
            SyntaxError("invalid", ("file", 1, 1, "x", 1, 4_000_000)),
            noted,
            ValueError(bytes(4_000_000)),
            KeyError("name", [1.5] * 2_000_000),
            SyntaxError("invalid", ("file", 1, len(big), big)),
            SystemExit([big]),
        ]
        if group := getattr(builtins, "ExceptionGroup", None):
            shared = ValueError()
            for _ in range(14):
                shared = group("shared", [shared, shared])
            errors += [shared, group("wide", [ValueError()] * 20_000)]
        for error in errors:
            with self.subTest(type(error).__name__):
                outer = RuntimeError("outer")
                outer.__cause__ = error
                for raised in error, outer:
                    details = self.call_with_little_memory(result.build_outcome, None, raised, None, "").fields["error"]
                    self.assertEqual(details["kind"], type(raised).__name__)
                    self.assertIn(f"{type(error).__name__}: ", details["stack"])
