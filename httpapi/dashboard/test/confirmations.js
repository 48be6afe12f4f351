// Lists every confirmation dialog, for the tests that apply to all of them.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { Linter } from "eslint";
import { makeExamples } from "./examples.js";
import { until, uploadArtifact } from "./harness.js";

/** @typedef {import("./pages.test.js").Tools} Tools */

/**
 * @typedef {object} Confirmation
 * @property {string} file  The module that defines the confirmation.
 * @property {string} path  The page, and after a # the text of the row that has the button.
 * @property {string | RegExp} button
 * @property {Record<string, object>} [shows]  Fields to replace in API responses, by path, for states that are hard to reach.
 * @property {() => Promise<unknown>} [before]  Runs on the page before the button is pressed.
 * @property {() => Promise<unknown>} [rival]  Changes what the action applies to, as another user would.
 * @property {boolean} [asksOnlyForReason]
 * @property {boolean} [isVariant]  Whether another entry has the same call site.
 */

/** Matches the code that makes the dashboard ask. An action with the run option asks elsewhere. */
const callSites = [
  "CallExpression[callee.name=confirmDialog]",
  "ObjectExpression:has(> [key.name=review])",
  "ObjectExpression:has(> [key.name=label]):has(> [key.name=confirm])",
  "ObjectExpression:has(> [key.name=call]):has(> [key.name=/^(reason|danger|seen)$/]):not(:has(> [key.name=run]))",
];

/** Returns the number of confirmations in each module that has any. */
function countCallSites() {
  const linter = new Linter();
  const config = { linterOptions: { noInlineConfig: true } };
  const web = new URL("../web/", import.meta.url);
  const modules = ["pages/", "lib/"].flatMap((dir) => readdirSync(new URL(dir, web)).map((file) => dir + file));
  const counts = modules
    .filter((file) => file.endsWith(".js") && file !== "lib/action.js")
    .map((file) => {
      const found = linter.verify(readFileSync(new URL(file, web), "utf8"), {
        ...config,
        rules: { "no-restricted-syntax": ["error", `:matches(${callSites.join()})`] },
      });
      return [file.replace(/.*\//, ""), found.filter((message) => message.ruleId).length];
    });
  return Object.fromEntries(counts.filter(([, count]) => count));
}

/**
 * Creates the subjects of the confirmations, and returns the confirmations. It fails if one is missing.
 * @param {Tools} t
 */
export async function listConfirmations({ api, page, namespace, button, enter }) {
  const paths = await makeExamples(api, "example");
  const [waitingRun = "", rollout = ""] = paths.filter((p) => p.startsWith("runs/")).map((p) => p.split("?")[0]);
  const post = (/** @type {string} */ path, body = {}) => api("POST", "/v1/" + path, body);
  const put = (/** @type {string} */ path, body = {}) => api("PUT", "/v1/" + path, body);
  const get = (/** @type {string} */ path) => api("GET", "/v1/" + path);
  /** Retries a job or run, which fails again. */
  const rerun = async (/** @type {string} */ path) => {
    const before = (await get(path)).finished_at;
    await post(path + "/retry");
    await until(async () => ![before, undefined].includes((await get(path)).finished_at));
  };

  const failure = { type: "fail", payload: { permanent: true } };
  const failed = `jobs/${(await post("jobs?wait=30s", failure)).id}`;
  const listed = (await post("jobs?wait=30s", { ...failure, tags: ["listed"] })).id;
  const delayed = `jobs/${(await post("jobs", { type: "unhandled", delay: "1h", tags: ["delayed"] })).id}`;
  const broken = { workflow: "broken", steps: [{ job: "fail", with: failure.payload }] };
  await put("workflows/broken", broken);
  const failedRun = `runs/${(await post("workflows/broken/runs")).id}`;
  await until(async () => (await get(failedRun)).finished_at);
  await put("workflows/broken", { ...broken, description: "second" });
  const yearly = { expressions: ["@yearly"], template: { type: "echo" } };
  await put("schedules/yearly", yearly);
  await put("limits/api", { concurrency: 1 });
  await put("secrets/KEY", { value: "correct horse" });
  await put("channels/spare", { type: "webhook", url: "http://127.0.0.1:1/" });
  await put("queues/empty/retention", { completed: "1h" });
  const openBatch = `batches/${(await post("batches", { open: true })).id}`;
  const batch = `batches/${(await post("batches", { jobs: [{ type: "echo" }] })).id}`;
  await until(async () => (await get(batch)).finished_at);
  const artifact = "artifacts/" + (await uploadArtifact(api, "notes.txt", "notes"));
  const [identity, spare] = ["user-" + namespace, "spare-" + namespace];
  await put("identities/" + identity, { roles: [{ role: "viewer", namespace }] });
  await post("tokens", { identity });
  await put("namespaces/" + spare);
  const { token: join_token } = await post("join-tokens", { require_approval: true, max_uses: 9 });
  const enroll = (/** @type {string} */ agent) =>
    post("enrollments", { join_token, agent, key_hash: randomBytes(32).toString("hex") });
  /** Replaces an agent's enrollment with a pending one that has another key. */
  const enrollAgain = async (/** @type {string} */ agent) => {
    await post(`enrollments/${agent}/revoke`);
    await api("DELETE", "/v1/enrollments/" + agent);
    await enroll(agent);
  };
  await Promise.all(["web-1", "web-2"].map(enroll));
  await post("enrollments/web-2/revoke");

  const health = (/** @type {object} */ fields) => ({
    health: {
      status: "warning",
      conditions: [{ id: "c", severity: "warning", cause: "Paused.", fix: "", page: "/#/", ...fields }],
    },
  });
  const advice = readFileSync(new URL("actions_gen.ndjson", import.meta.url), "utf8").split("\n");
  const advised = (/** @type {string} */ kind, /** @type {RegExp} */ button) => {
    const action = { ...JSON.parse(advice.find((line) => line.includes(`"${kind}"`)) ?? ""), namespace };
    if (kind === "cancel_job") action.subject = String(listed); // the confirmation describes the job
    const suggestions = [{ text: "", parts: [{ text: "", action }] }];
    return { file: "advice-kinds.js", path: failed, button, shows: { [failed + "/explain"]: { suggestions } } };
  };
  const retryAdvice = (/** @type {object} */ more) => ({
    [failed + "/explain"]: { retry: { job: Number(failed.split("/")[1]), ...more } },
  });
  const { schedules } = await get("schedules");
  const pauses = [{ window: "w", by: "ann", at: new Date().toISOString() }];
  const select = () => page.getByRole("grid").getByRole("checkbox").first().check();
  const selectAll = () => enter(button("Select all"));
  const refuseRetry = async () => {
    const hint_parts = [{ text: "", action: { kind: "force_retry_run" } }];
    const json = { code: "retry_needs_force", detail: "it would repeat steps", hint_parts };
    await page.route("**/retry", (route) => route.fulfill({ status: 409, json }), { times: 1 });
  };
  const editSetting = async () => {
    const { settings } = await get("settings");
    await page.getByLabel("max_lost", { exact: true }).fill("77");
    const changed = settings.map((/** @type {any} */ s) =>
      s.name === "max_lost" ? { ...s, value: "78", description: "changed by the test" } : s,
    );
    await replaceFields({ api, page }, { settings: { settings: changed } });
    // The page reloads its data after a failed write.
    await page.route("**/v1/settings", (route) => route.fulfill({ status: 412, json: {} }), { times: 1 });
    await enter(button("Save"));
    await page.locator(".settings li", { hasText: "changed by the test" }).waitFor();
  };
  const { settings } = await get("settings");
  const undecided = { steps: [{ name: "charge", saga: "s", compensation: "refund" }], rollback: { state: "failed" } };
  const overridden = { settings: { settings: [{ ...settings[0], overridden: true }] } };

  /** @type {Confirmation[]} */
  // prettier-ignore
  const confirmations = [
    advised("promote_job", /^Run job/),
    advised("release_job", /^Release job/),
    advised("cancel_job", /^Cancel job/),
    { ...advised("cancel_job", /^Cancel job/), file: "advice.js" },
    advised("run_schedule", /^Run .* now/),
    advised("restart_agent", /^Restart/),
    advised("resume_cluster", /^Resume the cluster/),
    { file: "agent-actions.js", path: "agents/ant", button: "Uncordon", shows: { "agents/ant": { cordoned: pauses[0] } } },
    { file: "agent-actions.js", path: "agents/ant", button: "Remove", shows: { "agents/ant": { status: "left" } },
      rival: () => api("PATCH", "/v1/agents/ant", { server_labels: { rack: "theirs" } }) },
    { file: "alert.js", path: "alerts/failures", button: "Delete",
      rival: () => put("alerts/failures", { channel: "ops", queue: "other" }) },
    { file: "artifact.js", path: artifact, button: "Delete",
      rival: () => api("PUT", `/v1/${artifact}?retention=300d`, Buffer.from("notes")) },
    { file: "batch.js", path: openBatch, button: "Cancel" },
    { file: "batch.js", path: batch, button: "Delete" },
    { file: "channels.js", path: "channels#spare", button: "Delete",
      rival: () => put("channels/spare", { type: "webhook", url: "http://127.0.0.1:1/theirs" }) },
    { file: "cluster.js", path: "cluster", button: "Make leader" },
    { file: "cluster.js", path: "cluster", button: "Drain" },
    { file: "cluster.js", path: "cluster", button: "Remove" },
    { file: "dead-letters.js", path: "dead-letters?filter=type%3Dfail", button: "Retry" },
    { file: "dead-letters-actions.js", path: "dead-letters?filter=type%3Dfail", button: "Delete" },
    { file: "dead-letters-actions.js", path: "dead-letters?filter=type%3Dfail", button: "Retry group" },
    { file: "enrollment.js", path: "enrollment#web-1", button: "Approve", rival: () => enrollAgain("web-1") },
    { file: "enrollment.js", path: "enrollment#web-1", button: "Reject", rival: () => enrollAgain("web-1") },
    { file: "enrollment.js", path: "enrollment#web-2", button: "Delete",
      rival: () => enrollAgain("web-2").then(() => post("enrollments/web-2/revoke")) },
    { file: "enrollment.js", path: "enrollment", button: "Revoke" },
    { file: "identities.js", path: "identities#" + identity, button: "Revoke" },
    { file: "identities.js", path: "identities#" + identity, button: "Delete",
      rival: () => put("identities/" + identity, { roles: [{ role: "operator", namespace }] }) },
    { file: "job-actions.js", path: failed, button: "Retry",
      shows: { [failed]: { parent: { job: listed, step: "s" } }, [failed + "/retry-plan"]: { former_parent: listed }, ...retryAdvice({}) } },
    { file: "job-actions.js", path: delayed, button: "Run now", shows: { [delayed]: { waiting_for: [listed] } } },
    { file: "job-actions.js", path: delayed, button: "Pause", asksOnlyForReason: true },
    { file: "job-actions.js", path: delayed, button: "Cancel", asksOnlyForReason: true },
    { file: "job-actions.js", path: delayed, button: "Force cancel", shows: { [delayed]: { steps: { cleanup: { timeout: "1m" } } } } },
    { file: "job-actions.js", path: failed, button: "Delete", rival: () => rerun(failed) },
    { file: "job-actions.js", path: failed, button: "Roll back", shows: { [failed]: { steps: { sagas: undecided } } } },
    { file: "job-retry.js", path: failed, button: "Retry with recorded input", shows: retryAdvice({ use_recorded: true }) },
    { file: "jobs-bulk.js", path: "jobs?filter=tag%3Dlisted", before: select, button: "Delete", rival: () => rerun(`jobs/${listed}`) },
    { file: "jobs-bulk.js", path: "jobs?filter=tag%3Dlisted", before: select, button: "Retry", isVariant: true },
    { file: "jobs-bulk.js", path: "jobs?filter=tag%3Ddelayed", before: select, button: "Cancel", isVariant: true },
    { file: "jobs-bulk.js", path: "jobs?filter=tag%3Dlisted", before: selectAll, button: "Delete 1", isVariant: true },
    { file: "jobs-bulk.js", path: "jobs?filter=tag%3Dlisted", before: selectAll, button: "Retry 1", isVariant: true },
    { file: "jobs-bulk.js", path: "jobs?filter=tag%3Ddelayed", before: selectAll, button: "Cancel 1", isVariant: true },
    { file: "limit.js", path: "limits/api", button: "Pause" },
    { file: "limit.js", path: "limits/api", button: "Delete", rival: () => put("limits/api", { concurrency: 2 }) },
    { file: "outage.js", path: "runs?filter=state%3Dfailed+workflow%3Dbroken", button: "Retry recent runs" },
    { file: "overview-problems.js", path: "", button: "Resume", shows: health({ kind: "queue_paused", queue: "held" }) },
    { file: "overview-problems.js", path: "", button: "Resume", shows: health({ kind: "cluster_paused" }) },
    { file: "overview-problems.js", path: "", button: "Start jobs now", shows: health({ kind: "dispatch_delayed" }) },
    { file: "queue.js", path: "queues/empty", button: "Pause" },
    { file: "queue.js", path: "queues/empty", button: "Delete", rival: () => post("queues/empty/pause") },
    { file: "run.js", path: waitingRun, button: "Pause" },
    { file: "run.js", path: waitingRun, button: "Cancel" },
    { file: "run.js", path: rollout, button: "Roll back", shows: { [rollout]: { steps: [], unavailable: [] } } },
    { file: "run.js", path: waitingRun, button: "Terminate", shows: { [waitingRun]: { state: "stopping", outcome: "cancelled" } } },
    { file: "run.js", path: failedRun, button: "Delete", rival: () => rerun(failedRun) },
    { file: "run-retry.js", path: failedRun, button: "Retry" },
    { file: "run-retry.js", path: failedRun, before: refuseRetry, button: "Retry", shows: { "workflows/broken": { version: 1 } } },
    { file: "schedule.js", path: "schedules/yearly", button: "Pause", asksOnlyForReason: true },
    { file: "schedule.js", path: "schedules/yearly", button: "Delete",
      rival: () => api("DELETE", "/v1/schedules/yearly").then(() => put("schedules/yearly", yearly)) },
    { file: "schedules-pause.js", path: "schedules", button: "End maintenance", shows: { schedules: { schedules: [{ ...schedules[0], pauses }] } } },
    { file: "secrets.js", path: "secrets", button: "Rotate key" },
    { file: "secrets.js", path: "secrets", button: "Delete", rival: () => put("secrets/KEY", { value: "their new value" }) },
    { file: "settings.js", path: "settings", before: editSetting, button: "Save" },
    { file: "settings.js", path: "settings", button: "Reset", shows: overridden },
    { file: "settings.js", path: "settings#" + spare, button: "Delete", rival: () => put("namespaces/" + spare, { description: "theirs" }) },
    { file: "tokens.js", path: "tokens#" + identity, button: "Revoke" },
    { file: "workflow.js", path: "workflows/broken", button: "Delete", rival: () => put("workflows/broken", { ...broken, description: "third" }) },
  ];

  /** @type {Record<string, number>} */
  const counts = {};
  for (const { file, isVariant } of confirmations) counts[file] = (counts[file] ?? 0) + (isVariant ? 0 : 1);
  assert.deepEqual(counts, countCallSites(), "add the new confirmation to test/confirmations.js");
  page.on("dialog", (d) => d.accept()); // discards unsaved changes
  return confirmations;
}

/**
 * Replaces fields in the responses that the page receives.
 * @param {Pick<Tools, "api" | "page">} t
 * @param {Record<string, object>} fieldsByPath
 */
async function replaceFields({ api, page }, fieldsByPath) {
  for (const [path, fields] of Object.entries(fieldsByPath)) {
    await page.route(new RegExp(`/v1/${path}(\\?|$)`), async (route) => {
      if (route.request().method() !== "GET") return route.fallback();
      const { pathname, search } = new URL(route.request().url());
      await route.fulfill({ json: { ...(await api("GET", pathname + search)), ...fields } });
    });
  }
}

/**
 * Opens the page of a confirmation, and returns the button that opens the dialog. It removes the page's routes.
 * @param {Tools} t
 * @param {Confirmation} confirmation
 * @param {() => Promise<unknown>} [addRoutes]  Adds routes that the confirmation's own take precedence over.
 */
export async function findOpener(t, { path, button, shows = {}, before }, addRoutes) {
  const [route = "", row] = path.split("#");
  await t.visit("operations");
  await t.page.unrouteAll({ behavior: "ignoreErrors" });
  await addRoutes?.();
  await replaceFields(t, shows);
  if (shows["health"]) await t.page.reload();
  await t.visit(route);
  await t.page
    .locator(".toast")
    .evaluateAll((all) => all.forEach((e) => /** @type {any} */ (e.lastElementChild).click()));
  await before?.();
  return t.button(button, row ? t.page.locator(".items > li", { hasText: row }) : undefined).first();
}
