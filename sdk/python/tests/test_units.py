"""Unit tests for the agent's internals. They do not start a node."""

from __future__ import annotations

import asyncio
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from orrery import _text
from orrery._addresses import NodeList, is_trusted
from orrery._agent import probe
from orrery._agent.lease import Lease, LeaseTerms
from orrery._agent.log_buffer import LogUsage, LogBuffer
from orrery._client.request import Request
from orrery._credentials import read_token_file
from orrery.client import AsyncClient
from orrery.errors import NotFound
from orrery.records import JobRecord


class TrimmedJobTest(unittest.TestCase):
    def test_result_raises(self) -> None:
        self.assertIsNone(JobRecord({"id": 1, "state": "completed"}).result)
        job = JobRecord({"id": 1, "state": "completed", "trimmed": True})
        self.assertTrue(job.trimmed)
        with self.assertRaisesRegex(NotFound, "result was removed"):
            _ = job.result


class TokenFileTest(unittest.TestCase):
    def test_first_token_is_read_without_its_name(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "token")
            for text in "abc\n", "ops: abc\nci: def", "ops:abc", "\ufeff  # name: token\r\n\r\nabc\r\n":
                file.write_bytes(text.encode())
                self.assertEqual(read_token_file(file), "abc")

    def test_invalid_token_is_rejected(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "token")
            file.write_bytes(b"abc\x7fdef\n")
            with self.assertRaisesRegex(ValueError, "printable ASCII"):
                read_token_file(file)


class ResponseTest(unittest.TestCase):
    def test_long_integer_does_not_fail_the_response(self) -> None:
        digits = "9" * 5000
        decoded = Request("GET", "/v1/jobs").decode(f"[1,{digits}]".encode())
        self.assertEqual(decoded, [1, 10**5000 - 1])


class LogPagingTest(unittest.IsolatedAsyncioTestCase):
    async def test_later_pages_use_cursor(self) -> None:
        pages = [{"lines": [{"seq": 1}], "next_cursor": "2.1"}, {"lines": [{"seq": 2}]}]
        client = AsyncClient()
        with mock.patch.object(client, "_send", side_effect=pages) as request:
            self.assertEqual([line.seq for line in await client.logs(7)], [1, 2])
        self.assertEqual(request.call_args.kwargs["query"].get("cursor"), "2.1")


class LeaseTest(unittest.TestCase):
    def test_lease_starts_at_last_acked_heartbeat(self) -> None:
        lease = Lease()
        self.assertFalse(lease.valid(0, 0), "the lease is valid before the first welcome")
        lease.renew(LeaseTerms(15, 3, 5), sent=100)
        self.assertEqual(lease.expires_at(), 112)
        first, second = lease.record_heartbeat(105), lease.record_heartbeat(110)
        lease.handle_ack(second)
        self.assertEqual(lease.expires_at(), 122)
        lease.handle_ack(first)  # the older heartbeat's ack arrives late and must not shorten the lease
        self.assertEqual(lease.expires_at(), 122)
        self.assertIsNone(lease.oldest_unacked())

    def test_shorter_terms_keep_earlier_grant(self) -> None:
        lease = Lease()
        lease.renew(LeaseTerms(60, 10, 20), sent=0)
        lease.update_terms(LeaseTerms(15, 3, 5))
        lease.handle_ack(lease.record_heartbeat(5))
        self.assertEqual(lease.expires_at(), 50, "the earlier, longer grant should remain valid until it expires")
        lease.handle_ack(lease.record_heartbeat(45))
        self.assertEqual(lease.expires_at(), 57)
        self.assertEqual(lease.expires_at(job_lease=100), 142, "a longer per-job lease should take precedence")


class LogBufferTest(unittest.TestCase):
    def test_overflow_keeps_first_and_last_lines(self) -> None:
        usage = LogUsage()
        lines = LogBuffer(usage)
        for n in range(50_000):
            lines.add("info", f"{n:05}")
        self.assertLess(usage.bytes, 600 << 10)
        found = []
        while lines.has_unsent:
            found += lines.take_unsent(1 << 20)[0]
        self.assertEqual((found[0].text, found[-1].text), ("00000", "49999"))
        seq = 0
        for line in found:
            seq += line.dropped_lines + 1
            self.assertEqual(line.seq, seq, "the gap in sequence numbers does not match dropped_lines")
        self.assertEqual(sum(line.dropped_bytes for line in found), 5 * sum(line.dropped_lines for line in found))
        lines.acknowledge(50_000, resend=False)
        self.assertEqual(usage.bytes, 0)

    def test_unacked_lines_are_resent(self) -> None:
        lines = LogBuffer(LogUsage())
        for line in "123":
            lines.add("info", line)
        self.assertEqual(len(lines.take_unsent(1 << 20)[0]), 3)
        lines.acknowledge(1, resend=True)
        self.assertEqual([line.seq for line in lines.take_unsent(1 << 20)[0]], [2, 3])
        self.assertFalse(lines.has_unsent)


class TextTest(unittest.TestCase):
    def test_depth_ignores_brackets_in_strings(self) -> None:
        self.assertFalse(_text.too_deep(_text.encode_json(["[" * 100, '\\"[' * 100, [[]] * 100])))
        for levels, deep in ((64, False), (65, True)):
            self.assertEqual(_text.too_deep(b"[" * levels + b"]" * levels), deep)

    def test_truncated_text_is_valid_utf8(self) -> None:
        self.assertEqual(_text.truncate("ü" * 100, 300), "ü" * 100)
        truncated = _text.truncate("ü" * 1000, 100)
        self.assertLessEqual(len(truncated.encode()), 100)
        self.assertTrue(truncated.endswith("… (2000 bytes total)"))
        self.assertEqual("".join(piece for piece, _ in _text.split_long_line("€" * 50_000)), "€" * 50_000)


class AddressTest(unittest.TestCase):
    def test_https_is_never_downgraded(self) -> None:
        plain, secure, loopback = "http://10.0.0.1:7700", "https://10.0.0.1:7700", "http://127.0.0.1:7710"
        for advertised, source, token, want in [
            (plain, secure, False, False), (secure, secure, True, True), (secure, plain, True, True),
            (plain, plain, False, True), (plain, loopback, True, False), (loopback, loopback, True, True),
        ]:  # fmt: skip
            with self.subTest(advertised=advertised, source=source, token=token):
                self.assertEqual(is_trusted(advertised, source, [source], token, insecure=False), want)

    def test_address_that_responded_to_a_probe_is_tried_first(self) -> None:
        with mock.patch.object(probe, "_probe_readiness", lambda address, _: "ready" if address == "b" else ""):
            for _ in range(20):
                nodes = NodeList(["a", "alias of a", "b"])
                asyncio.run(probe.is_leaderless(nodes, mock.Mock()))
                self.assertEqual(nodes.configured[0], "b")
