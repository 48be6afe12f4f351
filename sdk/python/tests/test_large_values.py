"""Tests that the work for a handler's value is limited by what can be stored."""

from __future__ import annotations

import builtins
import tracemalloc
import unittest
from collections.abc import Callable
from typing import Any

from orrery import _result, _text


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
            outcome = self.call_with_little_memory(_result.build_outcome, value, None, None, "")
            self.assertEqual(outcome.fields["error"]["kind"], "result_too_large")

    def test_a_result_at_the_limit_is_encoded(self) -> None:
        for value in "x" * (_text.MAX_PAYLOAD - 2), {"k": ["x" * (_text.MAX_PAYLOAD - 14), 0, 9]}:
            self.assertEqual(len(_result.encode_result(value)), _text.MAX_PAYLOAD)

    def test_a_huge_error_message_is_shortened_before_formatting(self) -> None:
        error = ValueError("é\n" * 2_000_000)
        error.__cause__ = OSError("\n" * 4_000_000)
        details = self.call_with_little_memory(_result.build_outcome, None, error, None, "").fields["error"]
        self.assertTrue(details["message"].endswith("… (6000000 bytes total)"))
        self.assertIn("… (4000000 bytes total)", details["stack"])

    def test_huge_exception_arguments_and_groups_are_not_formatted(self) -> None:
        big = "x" * 4_000_000
        errors: list[BaseException] = [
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
                    details = self.call_with_little_memory(_result.build_outcome, None, raised, None, "").fields[
                        "error"
                    ]
                    self.assertEqual(details["kind"], type(raised).__name__)
                    self.assertIn(f"{type(error).__name__}: ", details["stack"])
