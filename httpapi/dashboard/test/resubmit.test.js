// Checks the Duplicate action against the OpenAPI document. This test needs no browser or cluster.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { submissionFromJob } from "../web/lib/resubmit.js";

const { schemas } = JSON.parse(readFileSync(new URL("../../../api/openapi.json", import.meta.url), "utf8")).components;

/**
 * Fields that apply only to the original submission, so the Duplicate action does not copy them.
 */
const singleUse = [
  "batch",
  "collect",
  "debounce",
  "depends_on",
  "expires_at",
  "idempotency_key",
  "run_at",
  "traceparent",
];

test("resubmitting copies every reusable field of a job, and nothing else", () => {
  const jobFields = Object.keys(schemas.Job.properties);
  const job = /** @type {any} */ (Object.fromEntries(jobFields.map((name) => [name, `value of ${name}`])));
  const reusable = jobFields.filter((name) => name in schemas.Submission.properties && !singleUse.includes(name));
  assert.ok(reusable.includes("placement"));
  assert.deepEqual(submissionFromJob(job), Object.fromEntries(reusable.map((name) => [name, job[name]])));
});

test("a copy of a job that has not started leaves max_attempts to its task", () => {
  const job = /** @type {any} */ ({ type: "mail", queue: "default", max_attempts: 5 });
  assert.deepEqual(submissionFromJob(job), { type: "mail", queue: "default" });
  assert.equal(submissionFromJob({ ...job, attempts: [{}] }).max_attempts, 5);
  assert.equal(submissionFromJob({ ...job, ordering_key: "k" }).max_attempts, 5);
  assert.equal(submissionFromJob({ ...job, ordering_key: "k", max_attempts: 20 }).max_attempts, undefined);
});
