#!/usr/bin/env node
// A worker for `orrery agent start --worker worker.js` that resolves DNS names.
const dns = require("node:dns/promises");
const lines = require("node:readline").createInterface({ input: process.stdin });

const send = (message) => console.log(process.env.ORRERY_MESSAGE_PREFIX + JSON.stringify(message));
const handlers = {
  "dns.lookup": async ({ name }) => (await dns.lookup(name, { all: true })).map((a) => a.address),
};

send({ types: Object.keys(handlers) });
lines.on("line", async (line) => {
  const { job } = JSON.parse(line);
  if (!job) return;
  try {
    send({ id: job.id, result: (await handlers[job.type](job.payload)) ?? null });
  } catch (e) {
    send({ id: job.id, error: e.message, kind: e.code ?? e.name, permanent: e.code === "ENOTFOUND" });
  }
});
