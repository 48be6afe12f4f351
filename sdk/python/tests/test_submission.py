"""Tests the JSON encoding of submissions, without a node."""

from __future__ import annotations

import unittest
from datetime import timedelta

from orrery import Rate, RetryPolicy, Submission


class SubmissionTest(unittest.TestCase):
    def test_unique_false_is_omitted(self) -> None:
        self.assertEqual(
            Submission("t", False, unique=False).body(), {"type": "t", "payload": False, "without": ["unique"]}
        )
        self.assertEqual(Submission("t", unique=True).body(), {"type": "t", "unique": True})
        self.assertEqual(Submission("t", unique={}).body(), {"type": "t", "unique": {}})

    def test_policy_durations(self) -> None:
        job = Submission("t", delay=1.5, retry=RetryPolicy(initial=timedelta(seconds=2)), rate=[Rate(n=1, per="1m")])
        self.assertEqual(
            job.body(),
            {"type": "t", "delay": "1500ms", "retry": {"initial": "2000ms"}, "rate": [{"n": 1, "per": "1m"}]},
        )
