# mypy: ignore-errors
"""Checks that output stays complete, ordered and within its credit although most sends need no reply."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import TIMEOUT, binary

import orrery
from orrery._agent.attempt_sink import AttemptSink
from orrery._agent.chunks import Allowance

PARTS = 4000  # more than a credit window
THREADS = 2


def from_threads(job):
    def send(thread):
        for number in range(PARTS):
            job.send([thread, number])

    with ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(send, range(THREADS)))


async def from_one_task(job):
    for number in range(PARTS):
        await job.send([0, number])


@pytest.fixture
def built():
    binary()


async def serving(address, handler, use):
    agent = orrery.Agent(address)
    agent.handler("stream")(handler)
    task = asyncio.create_task(agent.serve(signals=False))
    try:
        async with orrery.AsyncClient(address) as client:
            await client.run("stream", timeout=TIMEOUT)  # waits for the agent to connect
            return await asyncio.wait_for(use(client), TIMEOUT)
    finally:
        agent.drain()
        await task


@pytest.mark.parametrize("handler, senders", [(from_one_task, 1), (from_threads, THREADS)])
def test_each_senders_parts_arrive_in_order(built, orrery_node, handler, senders):
    async def call(client):
        return [part.data async for part in client.call("stream", timeout=TIMEOUT) if part.data]

    parts = asyncio.run(serving(orrery_node, handler, call))
    for sender in range(senders):
        assert [number for thread, number in parts if thread == sender] == list(range(PARTS))


def test_few_sends_wait_for_the_agent(built, orrery_node, monkeypatch):
    requests = []
    send = AttemptSink.send
    monkeypatch.setattr(AttemptSink, "send", lambda sink, chunk: requests.append(chunk) or send(sink, chunk))

    asyncio.run(serving(orrery_node, from_one_task, lambda client: asyncio.sleep(0)))
    assert 0 < len(requests) < PARTS / 50


def test_reply_to_overlapping_sends_grants_nothing():
    allowance = Allowance()
    assert not allowance.spend(1) and not allowance.spend(1)
    allowance.renew(100)
    allowance.renew(100)
    assert not allowance.spend(1)

    allowance.renew(100)
    assert [allowance.spend(60), allowance.spend(60), allowance.spend(1)] == [True, False, False]
