"""Tests the client against a real node."""

from __future__ import annotations

import asyncio
import json
import unittest
import urllib.error
import urllib.request
from collections import Counter
from dataclasses import fields
from datetime import datetime, timedelta, timezone

import orrery
from nodes import Cluster, free_ports
from orrery import Submission


class NodeTest(unittest.IsolatedAsyncioTestCase):
    """A base class that provides a node and a client."""

    cluster: Cluster
    address: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)
        cls.address = cls.cluster.addresses[0]

    async def asyncSetUp(self) -> None:
        self.client = orrery.AsyncClient(self.address)
        self.addCleanup(self.client.close)


class ClientTest(NodeTest):
    async def test_submission_fields_match_api(self) -> None:
        with urllib.request.urlopen(f"{self.address}/openapi.json") as response:
            schema = json.load(response)["components"]["schemas"]["Submission"]
        self.assertEqual({f.name for f in fields(Submission) if f.repr} | {"payload_bytes"}, set(schema["properties"]))

    async def test_watch_token(self) -> None:
        job = await self.client.submit("watched")
        watch = await self.client.create_watch_token(job=job.id, ttl=600)
        url = f"{self.address}/v1/watch?token={watch.token}"
        urllib.request.urlopen(url).close()
        await self.client.revoke_watch_token(watch.id)
        with self.assertRaisesRegex(urllib.error.HTTPError, "401"):
            urllib.request.urlopen(url)

    async def test_policies_round_trip(self) -> None:
        soon = datetime.now(timezone.utc) + timedelta(hours=1)
        job = await self.client.submit(
            Submission(
                "nobody",
                {"text": "grüße, 世界 <&>"},
                queue="mail",
                priority=9,
                run_at=soon,
                max_attempts=3,
                timeout=1.5,
                retry={"backoff": "fixed", "initial": timedelta(seconds=30)},
                retention=timedelta(days=2),
                tags=["a", "b"],
                metadata={"customer": "17"},
                concurrency=[{"key": "stripe", "limit": 2}],
                unique=True,
                rate=[{"key": "sms", "n": 10, "per": timedelta(minutes=1)}],
                fairness_key="t1",
            )
        )
        self.assertEqual((job.state, job.queue, job.payload), ("scheduled", "mail", {"text": "grüße, 世界 <&>"}))
        d = job.to_json()
        self.assertEqual((d["priority"], d["max_attempts"], d["timeout"], d["retention"]), (9, 3, "1.5s", "48h"))
        self.assertEqual((d["retry"]["backoff"], d["retry"]["initial"]), ("fixed", "30s"))
        self.assertEqual((d["tags"], d["metadata"], d["fairness_key"]), (["a", "b"], {"customer": "17"}, "t1"))
        self.assertEqual((d["concurrency"][0]["key"], d["rate"][0]["per"]), ("stripe", "1m"))
        self.assertEqual((job.timeout, job.retention), (timedelta(seconds=1.5), timedelta(days=2)))
        assert job.run_at
        self.assertLess(abs(job.run_at - soon), timedelta(milliseconds=2))

    async def test_binary_payload_round_trips(self) -> None:
        raw = bytes(range(256))
        job = await self.client.submit("nobody", raw)
        self.assertEqual((await self.client.get(job.id)).payload, raw)

    async def test_cancel_and_retry(self) -> None:
        job = await self.client.submit("nobody")
        self.assertEqual((await self.client.cancel(job.id, "not needed")).cancel_reason, "not needed")
        self.assertEqual((await self.client.wait(job.id)).state, "cancelled")
        self.assertEqual((await self.client.retry(job.id)).state, "pending")
        self.assertTrue((await self.client.explain(job.id))["reasons"])

    async def test_list_paginates(self) -> None:
        batch = [Submission("listed", n, tags=["odd" if n % 2 else "even"]) for n in range(25)]
        submitted = await self.client.submit_many(batch)
        ids = [job.id for job in submitted if isinstance(job, orrery.SubmittedJob)]
        found = [job.id async for job in self.client.jobs(type="listed", page_size=10, consistency="linearizable")]
        self.assertEqual(found, ids[::-1])
        self.assertEqual(len([job async for job in self.client.jobs(type="listed", page_size=10, limit=13)]), 13)
        odd = [
            job.payload async for job in self.client.jobs(type="listed", tag="odd", created_after=timedelta(hours=1))
        ]
        self.assertEqual(sorted(odd), list(range(1, 25, 2)))

    async def test_rejected_batch_items_have_errors(self) -> None:
        jobs = [Submission("nobody"), Submission("nobody", priority=77)]
        with self.assertRaises(orrery.ItemsRejected) as rejected:
            await self.client.submit_many(jobs)
        good, bad = rejected.exception.items
        self.assertIsInstance(good, orrery.SubmittedJob)
        self.assertIsInstance(bad, orrery.Invalid)
        with self.assertRaises(orrery.Invalid):
            await self.client.submit_many(jobs, atomic=True)

    async def test_errors_have_types_and_hints(self) -> None:
        with self.assertRaises(orrery.NotFound) as missing:
            await self.client.get(10**9)
        self.assertEqual((missing.exception.code, missing.exception.status), ("job_not_found", 404))
        self.assertIn("GET /v1/jobs", missing.exception.hint)
        with self.assertRaises(orrery.Invalid) as invalid:
            await self.client.submit(Submission("nobody", priority=77))
        self.assertEqual(invalid.exception.errors[0]["pointer"], "/priority")
        await self.client.submit(Submission("nobody", 1, idempotency_key="k"))
        with self.assertRaises(orrery.Error) as other:
            await self.client.submit(Submission("nobody", 2, idempotency_key="k"))
        self.assertEqual(other.exception.status, 422)
        for payload in (float("nan"), "\ud800", object()):
            with self.assertRaises((TypeError, ValueError)):
                await self.client.submit("nobody", payload)
        with self.assertRaisesRegex(TypeError, "orrery.Submission, not dict"):
            await self.client.submit({"type": "echo"})  # type: ignore[arg-type]

    async def test_events_are_ordered_and_resumable(self) -> None:
        batch = await self.client.create_batch([Submission("seen", n) for n in range(5)])
        stored = self.client.events("oldest", follow=False, job_type="seen")
        before = [event async for event in stored]
        self.assertEqual([event["job"] for event in before if event["type"] == "job.submitted"], list(batch.job_ids))
        follow = self.client.events(before[-1]["id"], job_type="seen")
        later = await self.client.submit("seen")
        self.assertEqual((await follow.__anext__())["job"], later.id)
        await follow.aclose()

    async def test_custom_events_round_trip(self) -> None:
        first = await self.client.emit_event("order.paid", {"total": 7, "note": "grüße"}, subject="order-17")
        second = await self.client.emit_event("order.paid")
        events = [event async for event in self.client.events("oldest", follow=False, types="order.paid")]
        self.assertEqual(
            [(event.id, event.subject.name, event.data) for event in events],
            [(first, "order-17", {"total": 7, "note": "grüße"}), (second, None, None)],
        )
        with self.assertRaisesRegex(orrery.Invalid, "built-in event type"):
            await self.client.emit_event("job.completed")

    async def test_namespaces_are_isolated(self) -> None:
        await self.client.request("PUT", "/v1/namespaces/tenant", {})
        tenant = orrery.AsyncClient(self.address, namespace="tenant")
        self.addCleanup(tenant.close)
        job = await tenant.submit("nobody")
        self.assertEqual((await tenant.get(job.id)).namespace, "tenant")
        with self.assertRaises(orrery.NotFound):
            await self.client.get(job.id)

    async def test_batches_open_and_close(self) -> None:
        batch = await self.client.create_batch([Submission("nobody")], open=True, on_complete=Submission("nobody"))
        added = await self.client.add_to_batch(batch.id, [Submission("nobody"), Submission("nobody")])
        self.assertEqual((batch.state, len(added)), ("open", 2))
        self.assertEqual((await self.client.close_batch(batch.id)).state, "running")
        await self.client.cancel_batch(batch.id)
        ended = await self.client.wait_batch(batch.id)
        self.assertEqual((ended.state, ended.progress.total, ended.progress.ended), ("cancelled", 3, 3))


class BatcherTest(NodeTest):
    """Tests that concurrent submissions share requests."""

    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.proxy = Proxy(self.address)
        self.client = orrery.AsyncClient(await self.proxy.listen(), enqueue_timeout=30)  # for slow machines
        self.addCleanup(self.client.close)
        self.addAsyncCleanup(self.proxy.close)

    async def test_each_caller_gets_its_own_result(self) -> None:
        async def submit(n: int) -> orrery.JobRecord | orrery.Error:
            try:
                return await self.client.submit(Submission("shared", n, priority=10 if n == 7 else None))
            except orrery.Error as exc:
                return exc

        results = await asyncio.gather(*(submit(n) for n in range(200)))
        self.assertIsInstance(results.pop(7), orrery.Invalid)
        jobs = [result for result in results if isinstance(result, orrery.JobRecord)]
        self.assertEqual([job.payload for job in jobs], [n for n in range(200) if n != 7])
        self.assertLess(self.proxy.requests["POST /v1/jobs"] + self.proxy.requests["POST /v1/jobs/batch"], 20)

    async def test_cancelled_caller_does_not_affect_others(self) -> None:
        first = asyncio.create_task(self.client.submit("left", 0))
        others = [asyncio.create_task(self.client.submit("left", n)) for n in range(1, 20)]
        await asyncio.sleep(0)
        others[3].cancel()
        results = await asyncio.gather(first, *others, return_exceptions=True)
        self.assertEqual(sum(isinstance(result, orrery.JobRecord) for result in results), 19)

    async def test_lost_response_does_not_duplicate_jobs(self) -> None:
        self.proxy.responses_to_drop = 1  # the node stores the job, but the response is lost
        await asyncio.gather(*(self.client.submit("void", n) for n in range(50)))
        payloads = Counter([job.payload async for job in self.client.jobs(type="void", consistency="linearizable")])
        self.assertEqual(payloads, Counter(range(50)))


class ConnectivityTest(unittest.IsolatedAsyncioTestCase):
    async def test_token_is_not_sent_over_plain_http(self) -> None:
        for kind in (orrery.AsyncClient, orrery.Agent):
            with self.subTest(kind), self.assertRaisesRegex(ValueError, "sent unencrypted"):
                kind("http://10.0.0.1:7700", token="secret")
            kind("http://10.0.0.1:7700", token="secret", insecure=True)
            kind(["http://127.0.0.1:7700", "http://[::1]:7700", "localhost", "https://10.0.0.1"], token="secret")
            with self.subTest(kind), self.assertRaisesRegex(ValueError, "no spaces"):
                kind(token="a\r\nb: c")

    async def test_fails_over_to_next_address(self) -> None:
        cluster = Cluster()
        self.addCleanup(cluster.close)
        dead = [f"http://127.0.0.1:{port}" for port in free_ports(2)]
        async with orrery.AsyncClient([*dead, *cluster.addresses]) as client:
            job = await client.submit("nobody")
            self.assertEqual((await client.get(job.id)).id, job.id)
        async with orrery.AsyncClient(dead, enqueue_timeout=2) as client:
            with self.assertRaisesRegex(orrery.Unavailable, "cannot reach any of"):
                await client.submit("nobody")

    async def test_wait_survives_node_restart(self) -> None:
        cluster = Cluster()
        self.addCleanup(cluster.close)
        async with orrery.AsyncClient(cluster.addresses) as client:
            job = await client.submit("nobody")
            waiting = asyncio.create_task(client.wait(job.id))
            await asyncio.sleep(0)
            cluster.kill(0)
            cluster.start(0)
            cluster.request("POST", f"/v1/jobs/{job.id}/cancel", {})
            self.assertEqual((await waiting).state, "cancelled")


class Proxy:
    """A proxy between client and node that counts requests and can drop responses."""

    def __init__(self, address: str) -> None:
        self._port = int(address.rsplit(":", 1)[1])
        self.requests: Counter[str] = Counter()
        self.responses_to_drop = 0

    async def listen(self) -> str:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        return f"http://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    async def close(self) -> None:
        self._server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        node_reader, node_writer = await asyncio.open_connection("127.0.0.1", self._port)
        try:
            while await self._exchange(reader, node_writer) and (response := await _read_http_message(node_reader)):
                if self.responses_to_drop:
                    self.responses_to_drop -= 1
                    break
                writer.write(response)
        finally:
            writer.close()
            node_writer.close()

    async def _exchange(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        request = await _read_http_message(reader)
        self.requests[b" ".join(request.split(b" ", 2)[:2]).decode()] += 1
        writer.write(request)
        return bool(request)


async def _read_http_message(reader: asyncio.StreamReader) -> bytes:
    """Reads one HTTP message, using its Content-Length. Returns b"" when the connection closes."""
    try:
        head = await reader.readuntil(b"\r\n\r\n")
        length = next((line for line in head.lower().split(b"\r\n") if line.startswith(b"content-length:")), b":0")
        return head + await reader.readexactly(int(length.split(b":")[1]))
    except (asyncio.IncompleteReadError, ConnectionError):
        return b""


if __name__ == "__main__":
    unittest.main()
