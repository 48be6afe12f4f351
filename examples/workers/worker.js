#!/usr/bin/env node
// A worker for `orrery agent start --worker worker.js` that resolves DNS names.
const dns = require("node:dns/promises");
const lines = require("node:readline").createInterface({ input: process.stdin });

const send = (message) => console.log(process.env.ORRERY_MESSAGE_PREFIX + JSON.stringify(message));
const handlers = {
  "dns.lookup": async ({ name }) => (await dns.lookup(name, { all: true })).map((a) => a.address),
};

// An error would repeat finished work. With NaN, the job completes and its result is discarded.
function complete(id, result) {
  try {
    send({ id, result: result ?? null });
  } catch (e) {
    console.error(`cannot encode the result: ${e.message}`);
    console.log(`${process.env.ORRERY_MESSAGE_PREFIX}{"id":${id},"result":NaN}`);
  }
}

send({ types: Object.keys(handlers) });
lines.on("line", async (line) => {
  const { job } = JSON.parse(line);
  if (!job) return;
  try {
    complete(job.id, await handlers[job.type](job.payload));
  } catch (e) {
    send({ id: job.id, error: e.message, kind: e.code ?? e.name, permanent: e.code === "ENOTFOUND" });
  }
});
