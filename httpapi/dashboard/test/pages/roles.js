// Checks every page that each role can reach. A new button fails these tests until it is hidden or
// listed here.

import assert from "node:assert/strict";
import { makeExamples } from "../examples.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** Matches the labels of the buttons that only read data or change the view. */
const readOnly =
  /^(Close details|\d.*|All( runs)?|Scheduled|Pending|Active|Retrying|Completed|Failed|Cancelled|Failing|Paused|Timeline|Map|List|Graph|Definition|Versions|Workflows|View( workflow)?|Previous|Next|Load older|Copy|Fill in from last job|Download|Export|Switch|Show .*|Sort by .*|Custom|Choose columns|Saved searches|Edit as JSON|Use (an )?empty .*|Wrap|Follow|Zoom .*|Clear filter|Refresh)( \d+)?$/;

/**
 * Signs in as a new identity whose roles are in the test's namespace, and returns its name.
 * @param {Tools} t
 * @param {string} prefix
 * @param {object[]} roles
 */
async function become({ api, namespace, signIn }, prefix, ...roles) {
  const identity = `${prefix}-${namespace}`;
  await api("PUT", "/v1/identities/" + identity, { roles: roles.map((role) => ({ namespace, ...role })) });
  await signIn((await api("POST", "/v1/tokens", { identity })).token);
  return identity;
}

/**
 * Returns the labels of the page's buttons, except for those that change nothing.
 * @param {Tools} t
 */
async function actions({ page }) {
  const labels = await page
    .locator("main :is(button, a.button):not(.graph *)")
    .evaluateAll((all) => all.map((e) => (e.ariaLabel ?? e.textContent).replace(/\s+/g, " ").trim()));
  return labels.filter((label) => !readOnly.test(label));
}

/**
 * Opens the paths and each kind of page that they link to. No page may show an error or be forbidden.
 * Returns the actions in each area.
 * @param {Tools} t
 * @param {string[]} paths
 */
async function crawl(t, paths) {
  const kind = (/** @type {string} */ path) =>
    path
      .replace(/[?&]namespace=[^&]*/, "")
      .replace(/\/(?!new)[^/?]+/, "/*")
      .replace(/\?.*/, "?");
  /** @type {Record<string, string[]>} */
  const found = {};
  for (const path of paths) {
    await t.visit(path);
    const area = path.split(/[/?]/)[0] || "start";
    for (const label of await actions(t)) (found[area] ??= []).push(label);
    const links = await t.page
      .locator('a[href^="#/"]')
      .evaluateAll((all) => all.map((a) => a.getAttribute("href")?.slice(2) ?? ""));
    for (const link of links) if (!paths.some((p) => kind(p) === kind(link))) paths.push(link);
  }
  return Object.fromEntries(Object.entries(found).map(([area, all]) => [area, [...new Set(all)].sort().join(", ")]));
}

// Everyone may revoke their own tokens. Pausing the event feed only changes the view.
const anyone = { tokens: "Revoke" };
const viewer = { ...anyone, events: "Pause" };
const details = /^(jobs|runs)\/\d/;

/**
 * Each case has a role, the example pages to open in addition to the linked ones, and the expected actions.
 * @type {[object, RegExp, Record<string, string>][]}
 */
const cases = [
  [{ role: "viewer", namespace: "*" }, details, viewer],
  [{ role: "approver" }, details, { ...viewer, runs: "Approve, Reject" }],
  [
    { role: "submitter" },
    details,
    {
      ...viewer,
      start: "Submit a job",
      artifacts: "Upload",
      jobs: "Duplicate, Submit, Watch token",
      runs: "Run again, Watch token",
      workflows: "Run",
    },
  ],
  [
    { role: "operator", queues: ["held"] },
    /^queues\//,
    {
      ...anyone,
      start: "Submit",
      jobs: "Cancel, Duplicate, Edit, Pause, Resume queue held, Submit, Watch token",
      queues: "Resume, Set limit",
    },
  ],
  [
    { role: "submitter", workflows: ["greet"] },
    /step=each/,
    { ...anyone, runs: "Run again, Watch token", workflows: "Run" },
  ],
  [{ role: "viewer", types: ["ec*"] }, /^schedules\/nightly$/, anyone],
  [{ role: "agent" }, /^tokens/, { ...anyone, start: "Revoke" }],
];

/** @param {Tools} t */
export async function each_role_sees_only_what_it_may_use(t) {
  const paths = await makeExamples(t.api, "some text");
  await t.api("PUT", "/v1/secrets/KEY", { value: "correct horse" });
  /** @type {string[]} */
  const denied = [];
  t.page.on("response", (r) => r.status() === 403 && denied.push(r.url()));
  const seen = [];
  for (const [i, [role, examples]] of cases.entries()) {
    await become(t, "role" + i, role);
    if ("namespace" in role) await t.page.getByLabel("Namespace").selectOption(t.namespace);
    seen.push([role, examples, await crawl(t, ["", ...paths.filter((p) => examples.test(p))])]);
  }
  assert.deepEqual({ seen, denied }, { seen: cases, denied: [] });

  // The last role can view no jobs.
  await t.page.keyboard.press("Control+k");
  await t.dialog.getByRole("combobox").fill("job");
  assert.deepEqual(await t.dialog.getByRole("option").allInnerTexts(), []);
}

/** @param {Tools} t */
export async function only_administrators_manage_access(t) {
  await t.api("PUT", "/v1/secrets/KEY", { value: "correct horse" });
  for (const [role, expected] of Object.entries({
    operator: ["Revoke"],
    admin: ["Revoke", "New secret", "Replace", "Delete", "New join token"],
  })) {
    await become(t, role, { role });
    const found = [];
    for (const path of ["tokens", "quotas", "secrets", ...(role === "admin" ? ["audit", "enrollment"] : [])]) {
      await t.visit(path);
      found.push(...(await actions(t)));
    }
    assert.deepEqual([...new Set(found)], expected, role);
  }
}

/** @param {Tools} t */
export async function approvals_calls_and_secrets_have_their_own_rules(t) {
  const { page, api, visit, button, confirm, state } = t;
  const me = await become(
    t,
    "ada",
    { role: "approver" },
    { role: "submitter", workflows: ["ship"] },
    { role: "submitter", types: ["echo"], secrets: ["MINE"] },
  );
  const approvals = {
    own: {},
    listed: { allow_self: true, by: [me, "bob"], roles: ["approver"], count: 2 },
    person: { allow_self: true, by: ["bob"] },
    role: { allow_self: true, roles: ["operator", "group:finance"] },
  };
  const branches = Object.entries(approvals).map(([id, a]) => [id, [{ id, approval: { message: id, ...a } }]]);
  await api("PUT", "/v1/workflows/ship", {
    workflow: "ship",
    steps: [{ id: "all", parallel: Object.fromEntries(branches) }],
  });
  await visit("workflows/ship");
  await button("Run").click();
  await confirm();
  await state("awaiting approval");
  const forms = async () => (await page.locator(".asks :is(h2, button:not(.plain))").allInnerTexts()).sort().join();
  await until(async () => (await forms()) === "Approve,Reject,Reject,listed,own");
  await button("Approve").click();
  await until(async () => (await forms()) === "Reject,own");

  await visit("agents/ant");
  assert.deepEqual(await page.locator("main option").allInnerTexts(), ["echo"]);

  for (const [secret, expected] of Object.entries({ MINE: ["Duplicate"], OTHER: [] })) {
    await api("PUT", "/v1/secrets/" + secret, { value: "correct horse" });
    await visit("jobs/" + (await api("POST", "/v1/jobs", { type: "echo", secrets: [secret] })).id);
    assert.deepEqual(await actions(t), [...expected, "Watch token"], secret);
  }
}

/** @param {Tools} t */
export async function a_narrowed_role_lists_only_its_workflows(t) {
  for (const workflow of ["ship", "wipe"]) {
    await t.api("PUT", "/v1/workflows/" + workflow, { workflow, steps: [{ log: "x" }] });
  }
  await become(t, "dev", { role: "submitter", workflows: ["ship"] });
  await t.visit("workflows");
  await t.page.getByRole("row", { name: "ship" }).waitFor();
  assert.equal(await t.page.getByRole("row", { name: "wipe" }).count(), 0);
}

/** @param {Tools} t */
export async function a_narrowed_role_gets_updates_until_its_session_is_revoked(t) {
  const { page, api, visit, runAction } = t;
  await become(t, "nat", { role: "viewer", queues: ["mail"] });
  await visit("jobs?filter=tag%3Dnew");
  await api("POST", "/v1/jobs", { type: "report", queue: "mail", tags: ["new"] });
  await page.getByRole("row", { name: "report" }).waitFor();
  await visit("tokens");
  await runAction("Revoke", {}, page.locator(".items li", { hasText: "this session" }));
  await page.locator("main.sign-in").waitFor();
}
