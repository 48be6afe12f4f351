// Creates sample data for every page.

import assert from "node:assert/strict";
import { pages } from "../web/pages.js";
import { until, uploadArtifact } from "./harness.js";

/**
 * Creates one resource of each kind, with the given text in every free-text field. Returns the
 * paths of all pages and their views.
 * @param {import("./harness.js").Api} api
 * @param {string} text
 */
export async function makeExamples(api, text) {
  const [data, reason, description, tags] = [{ [text]: text }, text, text, [text]];
  const field = { type: "string", title: text, description, default: text };
  await api("PUT", "/v1/channels/ops", { type: "webhook", url: "http://127.0.0.1:1/" + text });
  await api("PUT", "/v1/alerts/failures", { channel: "ops", events: ["job.failed"], group_wait: "1s" });
  const job = await api("POST", "/v1/jobs?wait=30s", {
    ...{ type: "exec", payload: { argv: ["sh", "-c", 'echo "$0"; echo "$0" >&2', text] }, tags, metadata: data },
    ...{ correlation_id: text, fairness_key: text, idempotency_key: text },
  });
  const failed = await api("POST", "/v1/jobs?wait=30s", {
    type: "fail",
    payload: { message: text, kind: text, permanent: true },
  });
  await api("PUT", "/v1/types/mail", {
    description,
    schema: { type: "object", properties: { [text]: field, pick: { enum: [text] } } },
  });
  await api("POST", "/v1/jobs", { type: "echo", queue: "held", fairness_key: text });
  await api("POST", "/v1/queues/held/pause", { reason });
  await api("POST", "/v1/operations", { action: "cancel", filter: { queue: "none", text }, reason });
  const steps = [
    { id: "first", parallel: { a: [{ id: "constructor", job: "echo", with: data }], b: [{ id: "note", log: text }] } },
    { id: "each", foreach: "${{ [input.name] }}", job: "echo", with: "${{ item }}" },
    { id: "ask", approval: { message: text, form: { ticket: field } } },
  ];
  await api("PUT", "/v1/workflows/greet", { workflow: "greet", input: { name: field }, steps });
  await api("PUT", "/v1/workflows/greet", { workflow: "greet", input: { name: field }, steps, description });
  const run = await api("POST", "/v1/workflows/greet/runs", { tags });
  await api("PUT", "/v1/schedules/nightly", {
    expressions: ["0 3 * * *"],
    description,
    template: { type: "echo", payload: data },
  });
  await api("POST", "/v1/schedules/nightly/run", { reason });
  await api("POST", "/v1/schedules/nightly/pause", { reason });
  await api("PUT", "/v1/limits/database", { concurrency: 5, description });
  await api("POST", "/v1/limits/database/pause", { reason });
  const batch = await api("POST", "/v1/batches", { jobs: [{ type: "echo" }], description, tags, metadata: data });
  const rollout = await api("POST", "/v1/rollouts", {
    match: "id=ant",
    command: ["sh", "-c", 'echo "$0" >&2; exit 1', text],
    rollback_command: ["true"],
  });
  await until(async () => (await api("GET", `/v1/runs/${rollout.id}`)).finished_at);
  const artifact = await uploadArtifact(api, text, "content");
  await api("PUT", "/v1/agents/ant/twin/desired", data);
  await api("PUT", "/v1/agents/ant/twin/reported", { other: text });
  await api("PATCH", "/v1/agents/ant", { server_labels: { rack: text } });
  await api("POST", "/v1/agents/ant/cordon", { reason });
  await api("POST", "/v1/agents/ant/uncordon");
  await api("PUT", "/v1/identities/example-" + job.id, { description, roles: [{ role: "viewer", namespace: "*" }] });
  await api("POST", "/v1/tokens", { identity: "example-" + job.id, description });
  if (job.namespace) await api("PUT", "/v1/namespaces/" + job.namespace, { description });
  await until(async () =>
    (await api("GET", `/v1/runs/${run.id}`)).steps.some((/** @type {any} */ s) => s.id === "ask"),
  );
  /** @type {Record<string, string[]>} */
  const views = {
    "jobs/new": ["jobs/new?type=mail"],
    "jobs/:id": [`jobs/${job.id}`, `jobs/${failed.id}`],
    "workflows/:name": ["workflows/greet", "workflows/greet?tab=versions"],
    "workflows/:name/edit": ["workflows/greet/edit"],
    "runs/:id": [`runs/${run.id}?step=each`, `runs/${rollout.id}`],
    "artifacts/:digest": [`artifacts/${artifact}`],
    schedules: ["schedules", "schedules?view=timeline"],
    "schedules/:name": ["schedules/nightly"],
    "schedules/:name/edit": ["schedules/nightly/edit"],
    "queues/:name": ["queues/held"],
    "types/:name": ["types/fail"],
    "limits/:key": ["limits/database"],
    "alerts/:name": ["alerts/failures"],
    "batches/:id": [`batches/${batch.id}`],
    agents: ["agents?by=rack"],
    "agents/:id": ["agents/ant"],
  };
  const all = pages.flatMap((p) => views[p.path] ?? p.path);
  assert.deepEqual(
    all.filter((p) => p.includes("/:")),
    [],
    "every page with path parameters needs an entry in views",
  );
  return all;
}
