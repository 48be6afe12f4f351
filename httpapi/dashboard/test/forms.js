// Lists every form that writes to the cluster, for the tests that apply to all of them.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { makeExamples } from "./examples.js";
import { until } from "./harness.js";

/** @typedef {import("./pages.test.js").Tools} Tools */
/** @typedef {import("./browser.js").Locator} Locator */

/**
 * @typedef {object} Form
 * @property {string} file  The module in web/pages that defines the form.
 * @property {string} path
 * @property {string[]} [open]  The buttons that lead to the form's dialog. Without them, the form is on the page.
 * @property {string} submit
 * @property {Record<string, string>} fill  The text to enter, by the start of each field's label.
 * @property {string[]} [implied]  The fields of the request that identify its subject, and have no control.
 * @property {number} [unsentBoxes]  The number of checkboxes that the page itself acts on.
 * @property {Record<string, string>} [taken]  Input that names an existing resource, if the form creates one.
 * @property {() => Promise<unknown>} [rival]  Changes the edited resource, as another user would.
 * @property {string | false} [deleted]  The path of that resource, or false if an edit cannot create it again.
 * @property {string} [loads]  The path from which the form loads that resource.
 * @property {boolean} [isVariant]  Whether another entry has the same call site.
 */

/** @param {Form} form */
export const nameOf = (form) => `${form.file}: ${form.open?.join(", ") ?? form.submit}`;

/**
 * Returns the number of matches in each page module that has any.
 * @param {RegExp} pattern
 */
export function countInPages(pattern) {
  const directory = new URL("../web/pages/", import.meta.url);
  const count = (/** @type {string} */ file) => readFileSync(new URL(file, directory), "utf8").match(pattern)?.length;
  return Object.fromEntries(readdirSync(directory).flatMap((file) => (count(file) ? [[file, count(file)]] : [])));
}

/**
 * Creates the subjects of the forms, and returns the forms and the paths of all pages. It fails if a form is missing.
 * @param {Tools} t
 */
export async function listForms({ api, page, cluster, namespace }) {
  const paths = await makeExamples(api, "example");
  const stop = await cluster.startShopWorker(namespace);
  const failed = await api("POST", "/v1/jobs?wait=50s", { type: "order.ship", payload: { address: "nowhere" } });
  const waiting = await api("POST", "/v1/jobs", { type: "order.confirm", payload: {} });
  await until(async () => (await api("GET", `/v1/jobs/${waiting.id}`)).steps?.suspended);
  await stop();

  const { id } = await api("POST", "/v1/jobs", { type: "unhandled", payload: { n: 1 } });
  const job = `/v1/jobs/${id}`;
  const pinned = await api("POST", "/v1/jobs", { type: "unhandled" });
  // Only a job that has started on a versioned handler is pinned.
  await page.route(`**/v1/jobs/${pinned.id}`, (r) =>
    r.request().method() === "GET" ? r.fulfill({ json: { ...pinned, pinned_version: "v1" } }) : r.fallback(),
  );

  const fields = { hosts: { type: "array", items: { type: "string" } }, dry: { type: "boolean" } };
  const steps = [
    { id: "ask", approval: { message: "Ship?", allow_self: true, form: fields }, needs: [] },
    { id: "paid", wait: { signal: "paid" }, needs: [] },
  ];
  const workflow = { workflow: "ship", input: fields, steps };
  await api("PUT", "/v1/workflows/ship", workflow);
  const spare = { ...workflow, workflow: "spare" }; // it has no run, which would prevent its deletion
  await api("PUT", "/v1/workflows/spare", spare);
  const run = await api("POST", "/v1/workflows/ship/runs", { input: { hosts: [], dry: true } });
  await api("PUT", "/v1/types/ship", { schema: { type: "object", properties: fields } });
  const hour = (new Date().getUTCHours() + 12) % 24; // no tick is due during the test
  await api("PUT", "/v1/schedules/daily", { expressions: [`0 ${hour} * * *`], template: { type: "echo" } });
  await api("PUT", "/v1/secrets/KEY", { value: "correct horse" });
  const identity = "user-" + namespace;
  await api("PUT", "/v1/identities/" + identity, { roles: [] });
  const ownRow = `identities#${identity}`;
  const quotas = `/v1/namespaces/${namespace}/quotas`;
  const twin = "/v1/agents/ant/twin";
  const mail = { "Mail server": "127.0.0.1:1", Sender: "a@example.com", Recipients: "b@example.com" };

  /** @type {Form[]} */
  // prettier-ignore
  const forms = [
    { file: "agent-actions.js", path: "agents/ant", open: ["Cordon"], submit: "Cordon", fill: { Reason: "disks" } },
    { file: "agent.js", path: "agents/ant", open: ["Set desired state"], submit: "Save", fill: { Input: '{"fan":3}' },
      deleted: twin, loads: twin, rival: () => api("PATCH", twin + "/desired", { fan: 9 }) },
    { file: "alert-form.js", path: "alerts", open: ["New alert"], submit: "Save",
      fill: { "Alert name": "fresh", "Built-in events": "job.failed" }, taken: { "Alert name": "failures" } },
    { file: "alert-form.js", path: "alerts/failures", open: ["Edit"], submit: "Save", fill: { Interval: "7m" }, isVariant: true,
      deleted: "/v1/alerts/failures", loads: "/v1/alerts/failures", rival: () => api("PUT", "/v1/alerts/failures", { channel: "ops", queue: "other" }) },
    { file: "alert.js", path: "alerts/failures", open: ["Mute"], submit: "Mute", fill: { Duration: "2h" } },
    { file: "artifacts.js", path: "artifacts", open: ["Upload"], submit: "Upload", fill: { File: "notes.txt" } },
    { file: "channel-form.js", path: "channels", open: ["New channel", "Email"], submit: "Save",
      fill: { Name: "fresh", ...mail }, implied: ["type"], taken: { Name: "ops" } },
    { file: "channel-form.js", path: "channels", open: ["Edit"], submit: "Save", isVariant: true,
      fill: { "Webhook URL": "http://127.0.0.1:1/mine" }, implied: ["type"], unsentBoxes: 1, loads: "/v1/channels/ops",
      deleted: "/v1/channels/ops", rival: () => api("PUT", "/v1/channels/ops", { type: "webhook", url: "http://127.0.0.1:1/theirs" }) },
    { file: "dead-letters-actions.js", path: "dead-letters?filter=type%3Dfail", open: ["Retry with changes"], submit: "Retry",
      fill: { queue: "other" }, implied: ["filter"] },
    { file: "enrollment.js", path: "enrollment", open: ["New join token"], submit: "Create", fill: { Queues: "mail" } },
    { file: "identities.js", path: "identities", open: ["New identity"], submit: "Create",
      fill: { Name: "fresh", Queues: "mail" }, taken: { Name: identity } },
    { file: "identities.js", path: ownRow, open: ["Grant role"], submit: "Grant", fill: { Queues: "mail" } },
    { file: "job-actions.js", path: `jobs/${id}`, open: ["Edit"], submit: "Save", fill: { Priority: "8" },
      deleted: false, loads: job, rival: () => api("PATCH", job, { payload: { n: 2 } }) },
    { file: "job-actions.js", path: `jobs/${pinned.id}`, open: ["Change version"], submit: "Save", fill: { Pinned: "v2" }, isVariant: true },
    { file: "job-new.js", path: "jobs/new?type=ship", submit: "Submit", fill: { hosts: "db1", tags: "urgent" } },
    { file: "job-retry.js", path: `jobs/${failed.id}`, open: ["Retry from step"], submit: "Retry", fill: {} },
    { file: "job-steps.js", path: `jobs/${waiting.id}`, open: ["Send signal"], submit: "Send", fill: { Input: "7" } },
    { file: "limits.js", path: "limits", open: ["New limit"], submit: "Save",
      fill: { key: "fresh", concurrency: "3" }, taken: { key: "database" } },
    { file: "limits.js", path: "limits/database", open: ["Edit"], submit: "Save", fill: { concurrency: "3" }, isVariant: true,
      deleted: "/v1/limits/database", loads: "/v1/limits/database", rival: () => api("PATCH", "/v1/limits/database", { weight: 4 }) },
    { file: "quotas.js", path: "quotas", open: ["Edit"], submit: "Save", fill: { "Pending jobs": "900" },
      deleted: false, loads: quotas, rival: () => api("PUT", quotas, { agents: 7 }) },
    { file: "run-approvals.js", path: `runs/${run.id}`, submit: "Approve", fill: { hosts: "db1" }, implied: ["request"] },
    { file: "run-approvals.js", path: `runs/${run.id}`, submit: "Send", fill: { Payload: "7" } },
    { file: "run-start.js", path: "workflows/ship", open: ["Run"], submit: "Run", fill: { hosts: "db1" } },
    { file: "schedule-edit.js", path: "schedules/new", submit: "Save", implied: ["type", "argv"],
      fill: { Name: "fresh", Cron: "@yearly", Command: "true" }, taken: { Name: "nightly" } },
    { file: "schedule-edit.js", path: "schedules/nightly/edit", submit: "Save", fill: { Cron: "@yearly" }, isVariant: true,
      deleted: "/v1/schedules/nightly", rival: () => api("PATCH", "/v1/schedules/nightly", { jitter: "5s" }) },
    { file: "schedule.js", path: "schedules/daily", open: ["Backfill"], submit: "Preview", fill: { reason: "outage" },
      implied: ["dry_run"] },
    { file: "schedule.js", path: "schedules/daily", open: ["Backfill", "Preview"], submit: "Create 1 job",
      fill: { reason: "outage" }, implied: ["from", "to"] },
    { file: "schedules-pause.js", path: "schedules", open: ["Pause all"], submit: "Pause 2 schedules", fill: { Reason: "disks" } },
    { file: "secrets.js", path: "secrets", open: ["New secret"], submit: "Save",
      fill: { Name: "FRESH", Value: "battery staple" }, taken: { Name: "KEY" } },
    { file: "secrets.js", path: "secrets", open: ["Replace"], submit: "Save", fill: { Value: "battery staple" }, isVariant: true,
      deleted: "/v1/secrets/KEY", loads: "/v1/secrets/KEY", rival: () => api("PUT", "/v1/secrets/KEY", { value: "their new value" }) },
    { file: "settings.js", path: "settings", open: ["New namespace"], submit: "Create", fill: { name: "unused" }, taken: { name: namespace } },
    { file: "tokens.js", path: "tokens", open: ["New token"], submit: "Create", fill: { Identity: identity } },
    { file: "watch-token.js", path: `jobs/${id}`, open: ["Watch token"], submit: "Create", fill: { Expires: "2h" }, implied: ["job"] },
    { file: "workflow-edit.js", path: "workflows/ship/edit", submit: "Save",
      fill: { Definition: JSON.stringify({ ...workflow, description: "mine" }) },
      deleted: false, rival: () => api("PUT", "/v1/workflows/ship", { ...workflow, description: "theirs" }) },
    { file: "workflow-edit.js", path: "workflows/spare/edit", submit: "Save", isVariant: true,
      fill: { Definition: JSON.stringify({ ...spare, description: "mine" }) }, deleted: "/v1/workflows/spare" },
    { file: "workflow-edit.js", path: "workflows/ship/edit", open: ["Dry run"], submit: "Show plan", fill: { hosts: "db1" } },
  ];

  /** @type {Record<string, number>} */
  const listed = {};
  for (const { file, isVariant } of forms) listed[file] = (listed[file] ?? 0) + (isVariant ? 0 : 1);
  assert.deepEqual(listed, countInPages(/\b(openFormDialog|useForm)\(/g), "add the new form to test/forms.js");
  // These call a handler, only collect input for a later action, or change nothing in the cluster.
  const otherForms = ["agent-call.js", "agents.js", "jobs-bulk-bar.js", "jobs-columns.js", "jobs-saved-searches.js"];
  const unlisted = Object.keys(countInPages(/<form\b/g)).filter((file) => !listed[file]);
  assert.deepEqual(unlisted, otherForms, "a form that writes must use useForm");

  page.on("dialog", (d) => d.accept()); // discards unsaved changes
  return { forms, paths };
}

/**
 * Returns the control whose label starts with the text.
 * @param {Locator} within
 * @param {string} label
 */
export const fieldOf = (within, label) =>
  within
    .getByLabel(new RegExp(`^${label}`))
    .and(within.locator("input, textarea, [contenteditable]"))
    .first();

/**
 * Opens a form and fills it in. It ends each list with a blank line, as a user who presses Enter does.
 * @param {Tools} t
 * @param {Form} form
 */
export async function openForm({ page, visit, button, enter, dialog }, { path, open = [], submit, fill }) {
  const [route = "", row] = path.split("#");
  await visit("operations");
  await visit(route);
  for (const [i, label] of open.entries()) {
    const start = row ? page.locator(".items > li", { hasText: row }) : undefined;
    await enter(button(label, i ? dialog : start).first());
  }

  const save = button(submit, open.length ? dialog : undefined).last();
  await save.waitFor();
  const onPage = route.startsWith("runs/") ? page.locator(".asks", { hasText: submit }) : page.locator("main");
  const scope = open.length ? dialog : onPage;
  for (const [label, text] of Object.entries(fill)) {
    const field = fieldOf(scope, label);
    if (label === "File")
      await field.setInputFiles({ name: text, mimeType: "text/plain", buffer: Buffer.from("notes") });
    else if (label === "Definition") await field.press("Control+a").then(() => page.keyboard.insertText(text));
    else await field.fill((await field.getAttribute("placeholder")) === "One per line" ? text + "\n\n" : text);
  }
  await until(() => save.isEnabled());
  return { scope, save };
}

/**
 * Keeps the page's writes from the cluster, and answers them with respond instead. Returns the list of the writes.
 * @param {Tools} t
 * @param {(route: import("playwright-core").Route, count: number) => Promise<void>} respond
 */
export async function interceptWrites({ page }, respond) {
  /** @type {import("playwright-core").Request[]} */
  const writes = [];
  /** @param {import("playwright-core").Route} route */
  const handle = (route) => {
    const request = route.request();
    const isPreview = /\/(explain|preview|validate)$|dry_run=true/.test(request.url());
    const isCount = request.url().includes("/dead-letters/") && request.postDataJSON().dry_run;
    if (request.method() === "GET" || isPreview || isCount) return route.fallback();
    return respond(route, writes.push(request));
  };
  await page.route("**/v1/**", handle);
  return { writes, stop: () => page.unroute("**/v1/**", handle) };
}

/**
 * Runs an action, refuses to discard anything if the page asks, and returns the question.
 * @param {Pick<Tools, "page">} t
 * @param {() => Promise<unknown>} action
 */
export async function refuseToDiscard({ page }, action) {
  await page.removeAllListeners("dialog", { behavior: "ignoreErrors" });
  const asked = page.waitForEvent("dialog").then((question) => question.dismiss().then(() => question.message()));
  const [message] = await Promise.all([asked, action()]);
  page.on("dialog", (question) => question.accept());
  return message;
}

/**
 * Makes the page reload its data, as it does when the change stream reconnects.
 * @param {Pick<Tools, "page" | "namespace">} t
 */
export const refreshPage = ({ page, namespace }) =>
  page.evaluate((name) => {
    const changes = { at: "", leader: "", events: {}, changed: {}, all: true };
    new BroadcastChannel("orrery.feed." + name).postMessage({ changes });
  }, namespace);

/** @param {import("playwright-core").Route} route */
export const reject = (route) =>
  route.fulfill({ status: 400, json: { code: "invalid", detail: "rejected by the test" } });

/**
 * Ends the session, checks that the page keeps nothing, and signs in again.
 * @param {Tools} t
 */
export async function expectSessionEnd({ page, context, dialog, expectText }) {
  const cookies = await context.cookies();
  // The page notices a lost session at its next request, or when another tab reports a change.
  const checkSession = () => page.evaluate(() => new BroadcastChannel("orrery.session").postMessage(null));
  await page.evaluate("window.previousSession = true");
  await context.clearCookies();
  await checkSession().catch(() => {}); // the page may already be reloading
  await expectText("Your session has expired");
  assert.equal(await page.evaluate("window.previousSession"), undefined, page.url());

  await context.addCookies(cookies);
  await checkSession();
  await page.locator("nav.menu").waitFor();
  assert.equal(await dialog.count(), 0, page.url());
}
