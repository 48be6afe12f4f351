"""An Orrery agent that implements docs/reference/agent-protocol.md with only Python's standard library.

    ORRERY_ADDR=http://127.0.0.1:7700 python3 agent.py"""

import asyncio, collections, json, os, random, signal, socket, sys, time
from websocket import WebSocket, is_ready

HANDLERS = {"echo": lambda payload: asyncio.sleep(0, payload), "sleep": lambda payload: asyncio.sleep(payload["s"])}
Key = collections.namedtuple("Key", "job fence")  # identifies an attempt
clock = lambda: time.clock_gettime(time.CLOCK_BOOTTIME) * 1000  # milliseconds, including system suspend


class Agent:
    def __init__(self, id, slots, nodes):
        self.hello = {"protocol": 1, "id": id, "process": os.urandom(16).hex(), "slots": slots, "capabilities": [{"type": one} for one in HANDLERS]}
        self.assigned, self.outbox = {}, {}  # assigned maps running attempts to tasks; outbox holds unacknowledged results
        self.ended = collections.deque(maxlen=1000)  # recently finished attempts, to detect duplicates
        self.slots, self.given, self.nodes = asyncio.Semaphore(slots), nodes, nodes
        self.ws, self.draining, self.seen, self.sent = None, False, 0, []  # self.sent holds the send time of each heartbeat
        self.base = 0  # lease start: the send time of the latest hello or heartbeat that the node acknowledged

    def send(self, kind, key=None, **fields):
        if self.ws:
            self.ws.write(json.dumps([{kind: {**(key._asdict() if key else {}), **fields}}]).encode())

    def lists(self):
        assigned = [{**key._asdict(), "waiting": not task.began} for key, task in self.assigned.items()]
        return {"assigned": assigned, "outbox": [key._asdict() for key in self.outbox], "last_dispatch_seq": self.seen}

    def heartbeat(self):
        self.sent.append(clock())  # record the time before sending, so that the lease is never overestimated
        self.send("heartbeat", seq=len(self.sent) - 1, **self.lists())

    def stop(self, key, outcome=None):
        if task := self.assigned.get(key):
            task.outcome = task.outcome and outcome  # an outcome of None means "report no result"; a later call must not override it
            task.cancel()

    def dispatch(self, key, d):
        others = [one for one in self.assigned if one.job == key.job]
        if key in self.assigned or key in self.ended:
            self.send("ack", key)  # duplicate dispatch
        elif self.draining or d["type"] not in HANDLERS:
            self.send("reject", key, reason="the agent is draining or has no handler")
        elif not others or max(others) < key:
            self.send("ack", key)
            self.assigned[key] = task = asyncio.create_task(self.execute(key, d, [self.assigned[one] for one in others]))
            task.outcome, task.began, task.told, task.lease = "cancelled", 0, False, d.get("lease_ms", 0) - self.margin
            task.by = min(clock() + 2000, self.base + d.get("start_within_ms", 1e9))  # start deadline
            task.add_done_callback(lambda task: self.end(key, task))
            for one in others:
                self.stop(one)

    async def execute(self, key, d, older):
        await asyncio.gather(*older, return_exceptions=True)  # wait for older attempts of the same job
        async with self.slots:
            while clock() > min(self.assigned[key].by, self.base + self.lease):
                await asyncio.sleep(0.05)  # if the process was suspended, wait until a heartbeat_ack renews the lease
            self.assigned[key].began = clock()
            try:
                result = await asyncio.wait_for(HANDLERS[d["type"]](d.get("payload")), d.get("timeout_ms", 1e12) / 1000)
                return {"outcome": "completed", "result": json.loads(json.dumps(result))}
            except asyncio.TimeoutError:
                return {"outcome": "timed_out"}
            except Exception as why:
                return {"outcome": "failed", "error": {"kind": type(why).__name__, "message": str(why)}}

    def end(self, key, task):
        del self.assigned[key]
        self.ended.append(key)
        if task.outcome is None:
            return self.heartbeat()  # send no result; the heartbeat shows the leader that the attempt has stopped
        self.outbox[key] = {"outcome": task.outcome} if task.cancelled() else task.result()
        self.outbox[key]["running_us"] = task.began and int((clock() - task.began) * 1000) + 1
        self.send("result", key, **self.outbox[key])

    def take(self, kind, m):
        self.seen, key = max(self.seen, m.get("dispatch_seq", 0)), Key(m.get("job"), m.get("fence"))
        drop = [Key(**one) for one in m.get("drop") or ()] if kind in ("welcome", "heartbeat_ack") else ()
        for one in list(self.assigned) if m.get("code") == "agent_id_in_use" else drop:
            self.stop(one)
        if kind in ("welcome", "nodes"):
            self.nodes = list({*self.given, *(m.get("nodes") or ())})
        if kind == "welcome":
            self.hello["cluster"] = m["cluster"]  # a different cluster will reject this ID; the agent then exits, discarding all attempts
            self.lease, self.margin, self.every = m["lease_ms"] - m["margin_ms"], m["margin_ms"], m["heartbeat_ms"]
            for one, result in self.outbox.items():
                self.send("result", one, **result)
            self.heartbeat()
        elif kind == "heartbeat_ack":
            self.base = max(self.base, self.sent[m["seq"]])
            for one in m.get("leases") or ():
                if task := self.assigned.get(Key(one["job"], one["fence"])):
                    task.lease = max(task.lease, one["lease_ms"] - self.margin)
        elif kind == "dispatch":
            self.dispatch(key, m)
        elif kind == "result_ack":
            self.outbox.pop(key, None)
        elif kind == "cancel":
            self.stop(key, None if m.get("drop") else "cancelled")
        elif kind == "recall" and key in self.assigned and not self.assigned[key].began:
            self.assigned[key].by = 0  # work rejects an attempt after its start deadline
        elif kind == "drain":
            self.draining = True
            self.send("drain")
        elif kind == "bye" or kind == "error" and "ignored" not in m:
            raise (SystemExit if m.get("fatal") or m.get("code") == "other_cluster" else ConnectionError)(m.get("message") or m.get("reason"))

    async def work(self):
        while self.assigned or self.outbox or not self.draining:
            await asyncio.sleep(0.1)
            for key, task in self.assigned.items():
                if task.began and clock() > self.base + max(self.lease, task.lease):
                    self.stop(key)  # the lease is expiring
                elif task.began and clock() > task.began + 1000 and not task.told:
                    task.told = True
                    self.send("start", key, running_ms=int(clock() - task.began))
                elif not task.began and self.ws and (self.draining or clock() > task.by):
                    self.send("reject", key, reason="the agent is busy or draining")
                    self.stop(key)
            if self.ws and clock() > self.sent[-1] + self.every:
                self.heartbeat()
            if self.ws and clock() > max(self.base, self.welcomed) + self.every + max(self.every, 1000):
                self.ws.close()  # the node stopped acknowledging heartbeats
        self.heartbeat()
        self.send("bye", reason="done")

    async def stay_connected(self, pause=0.1, address=None, untried=()):
        while True:
            # Configured addresses come first, because they may be load balancers.
            address, *untried = untried or sorted(self.nodes, key=lambda one: (one not in self.given, one == address, random.random()))
            if address not in self.given and not await asyncio.to_thread(is_ready, address):
                continue
            began, ws = clock(), None
            try:
                ws = await WebSocket.connect(address, "/v1/agents/connect", "orrery.v1.json")
                ws.write(json.dumps([{"hello": {**self.hello, **self.lists(), "draining": self.draining}}]).encode())
                while True:
                    for message in json.loads(await asyncio.wait_for(ws.read(), None if self.ws else 10)):
                        if "welcome" in message and not self.ws:
                            self.ws, self.base, self.welcomed = ws, max(self.base, began), clock()
                            untried = ()
                        self.take(*next(iter(message.items())))
            except (OSError, EOFError, asyncio.TimeoutError) as why:
                print(f"{address}: {why}", file=sys.stderr)
            self.ws = ws and ws.close()
            await asyncio.sleep(pause := 0.1 if clock() > began + 5000 else min(1 if self.assigned else 10, random.uniform(0.1, 3 * pause)))


async def main(env=os.environ.get):
    nodes, id = env("ORRERY_ADDR", "http://127.0.0.1:7700").split(","), env("ORRERY_AGENT_ID", socket.gethostname())
    agent = Agent(id, int(env("ORRERY_AGENT_SLOTS", 4)), nodes)
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, agent.take, "drain", {})
    connecting = asyncio.create_task(agent.stay_connected())  # runs until main returns
    await agent.work()


if __name__ == "__main__":
    asyncio.run(main())
