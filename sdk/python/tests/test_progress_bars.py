"""Tests that a job's log keeps only the last state of a redrawn line."""

import unittest

from orrery import _text


class ProgressBarTest(unittest.TestCase):
    def test_only_repeated_carriage_returns_drop_text(self) -> None:
        text = "1%\r2%\r3%\r\n\r1%\r   \rskipped a.jpg\nstatus 200\r, retrying\r\n"
        self.assertEqual(_text.split_lines(_text.drop_redraws(text)), ["3%", "skipped a.jpg", "status 200\r, retrying"])

    def test_a_long_progress_bar_evicts_no_lines(self) -> None:
        text = ("\r[=====     ]" * 10_000 + "\nskipped\n") * 24
        self.assertEqual(_text.split_lines(_text.drop_redraws(text)).count("skipped"), 24)
