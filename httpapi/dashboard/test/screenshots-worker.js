// A worker for screenshots.js that simulates the jobs of an online store.

import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";

const prefix = process.env["ORRERY_MESSAGE_PREFIX"] ?? "";
const writeLine = (/** @type {object} */ line) => console.log(prefix + JSON.stringify(line));

writeLine({ types: ["email.send", "invoice.render", "image.resize", "ci.build", "ci.test", "deploy"] });
for await (const line of createInterface({ input: process.stdin })) {
  const { job } = JSON.parse(line);
  if (!job) continue;
  const { ms = 0, fails = 0, error } = job.payload ?? {};
  for (const step of ms ? ["fetched the order", "rendered 3 pages", "signed the document"] : []) {
    await delay(ms / 3);
    writeLine({ log: `\x1b[32mok\x1b[0m ${step}` });
  }
  const outcome = job.attempt <= fails ? { error, kind: "upstream" } : { result: { ok: true, bytes: 48213 } };
  writeLine({ id: job.id, ...outcome });
}
