// The dashboard never changes or drops what a user has entered.

import assert from "node:assert/strict";
import { join } from "node:path";
import { countInPages, listForms, nameOf, openForm, refreshPage, refuseToDiscard } from "../forms.js";
import { until } from "../harness.js";
import { checkNumberFields } from "../numbers.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {import("../browser.js").Locator} scope */
const valuesOf = (scope) =>
  scope
    .locator("input, textarea, select, [contenteditable]")
    .evaluateAll((all) => all.map((/** @type {any} */ e) => e.value ?? e.textContent));

/** @param {Tools} t */
export async function a_value_changes_only_when_it_is_edited(t) {
  const { page } = t;
  assert.deepEqual(countInPages(/type="number"/g), {}, "use NumberInput");
  for (const form of (await listForms(t)).forms) {
    // A checkbox is the first control to be used. The workflow editor has none, and needs a change to enable Save.
    const { scope } = await openForm(t, form.fill["Definition"] ? form : { ...form, fill: {} });
    for (const box of await scope.locator("[type=checkbox]:visible").all()) await box.check();
    const numbers = await scope.locator("input:is(.number, [type=number]):visible").all();
    for (const field of numbers) await field.fill("5");
    const before = await valuesOf(scope);

    for (const field of numbers) {
      await field.click();
      await page.mouse.wheel(0, 120);
      await field.press("ArrowDown");
    }
    await Promise.all([page.waitForResponse("**/v1/namespaces"), refreshPage(t)]);
    assert.deepEqual(await valuesOf(scope), before, nameOf(form));
  }
}

/** @param {Tools} t */
export async function input_is_never_dropped_without_asking(t) {
  const { page, button } = t;
  const { forms } = await listForms(t);
  for (const form of forms.filter(({ fill }) => Object.keys(fill).length)) {
    const { scope, save } = await openForm(t, form);
    const [before, address] = [await valuesOf(scope), page.url()];
    /** @type {(() => Promise<unknown>)[]} */
    const exits = [() => page.evaluate(() => void (location.hash = "#/audit"))];
    const escape = () => save.press("Escape");
    if (form.open) exits.push(escape, escape, () => button("Close", scope).click());

    for (const exit of exits) {
      assert.match(await refuseToDiscard(t, exit), /unsaved/, nameOf(form));
      await until(() => page.url() === address);
      assert.deepEqual(await valuesOf(scope), before, nameOf(form));
    }
  }
}

/** @param {Tools} t */
export const number_fields_keep_their_digits = (t) => checkNumberFields(t, t.page, () => t.page.mouse.wheel(0, 120));

/** @param {Tools} t */
export async function an_empty_value_differs_from_the_default({ page, api, visit, button, dialog, confirm, state }) {
  const input = {
    dirs: { type: "array", items: { type: "string" }, default: ["tmp", "cache"] },
    note: { type: "string", default: "none" },
    owner: { type: "string", required: true },
  };
  await api("PUT", "/v1/workflows/clean", { workflow: "clean", input, steps: [{ log: "done" }] });
  const latestInput = async (/** @type {number} */ count) =>
    until(async () => {
      const { runs } = await api("GET", "/v1/runs");
      return runs.length === count && (await api("GET", "/v1/runs/" + runs[0].id)).input;
    });

  await visit("workflows/clean");
  await button("Run").click();
  await button("Use empty text", dialog).click();
  await confirm({ dirs: "", note: "" });
  assert.deepEqual(await latestInput(1), { dirs: [], note: "", owner: "" });

  await state("completed");
  await button("Run again").click();
  assert.equal(await page.getByLabel("note").getAttribute("placeholder"), "Empty text");
  await button("Use the default", dialog).first().click();
  await confirm();
  assert.deepEqual(await latestInput(2), { dirs: ["tmp", "cache"], note: "", owner: "" });
}

/** @param {Tools} t */
export async function the_submit_form_keeps_what_was_typed(t) {
  const { page, api, visit, button } = t;
  const schemaWith = (/** @type {string} */ name) => ({ type: "object", properties: { [name]: { type: "string" } } });
  await api("PUT", "/v1/types/sms", { schema: schemaWith("phone") });
  await api("PUT", "/v1/types/mail", { schema: schemaWith("address") });
  await api("POST", "/v1/jobs", { type: "sms", queue: "sms", payload: { phone: "555" } });
  const [phone, queue] = [page.getByLabel("phone"), page.getByLabel("queue", { exact: true })];

  await visit("jobs/new?type=sms");
  await queue.fill("staging");
  await button("Fill in from last job").click();
  await until(async () => (await phone.inputValue()) === "555");
  assert.equal(await queue.inputValue(), "staging");

  await phone.fill("556");
  await refuseToDiscard(t, () => button("Fill in from last job").click());
  await page.locator("#job-type").fill("mail");
  await page.getByLabel("address").waitFor();
  await phone.waitFor({ state: "detached" });
  await page.locator("#job-type").fill("sms");
  await until(async () => (await phone.inputValue()) === "556");

  await button("Edit as JSON").click();
  await page.locator("#job-payload").fill('{"phone": ');
  await button("Edit as form").click();
  assert.equal(await page.locator("#job-payload").inputValue(), '{"phone": ');
}

/** @param {Tools} t */
export async function an_approver_sees_the_earlier_answer(t) {
  const { page, api, namespace, visit, button, enter, shell, expectText } = t;
  const approval = { count: 3, allow_self: true, form: { limit: { type: "integer", default: 100 } } };
  await api("PUT", "/v1/workflows/raise", { workflow: "raise", steps: [{ id: "ask", approval }] });
  const run = await api("POST", "/v1/workflows/raise/runs", {});
  await until(async () => (await api("GET", `/v1/runs/${run.id}?graph=true`)).waiting);
  const approveAs = async (/** @type {string} */ name, /** @type {number} */ limit) => {
    const identity = `${name}-${namespace}`;
    await api("PUT", "/v1/identities/" + identity, { roles: [{ role: "admin", namespace }] });
    const { token } = await api("POST", "/v1/tokens", { identity });
    await shell(
      `ORRERY_TOKEN=${token} orrery run approve ${run.id} --namespace ${namespace} --form '{"limit":${limit}}'`,
    );
  };

  await approveAs("first", 5);
  await visit(`runs/${run.id}`);
  await expectText('answered {"limit":5}');
  assert.equal(await page.getByLabel("limit").inputValue(), "5");

  await approveAs("second", 7);
  await enter(button("Approve"));
  await expectText(/Not approved yet.*"limit":7/);
  await page.getByLabel("limit").fill("7");
  await enter(button("Approve"));
  await t.state("completed");
  assert.equal((await api("GET", `/v1/runs/${run.id}`)).steps[0].output.form.limit, 7);
}

/** @param {Tools} t */
export async function a_call_outlives_another_view_and_selector(t) {
  const { page, visit, button, cluster, namespace } = t;
  const gate = join(cluster.data, namespace + "-gate");
  const payload = JSON.stringify({
    argv: ["sh", "-c", `echo began; until [ -e ${gate} ]; do sleep 0.1; done; echo ended`],
  });
  const select = async (/** @type {string} */ selector) => {
    await page.getByLabel("Agent selector").fill(selector);
    await page.keyboard.press("Enter");
  };

  await visit("agents?view=call");
  await page.getByLabel("Payload").fill(payload);
  await select("id=ant");
  await t.enter(button("Call ant"));
  await page.locator("pre", { hasText: "began" }).waitFor();
  await button("Map").click();
  await select("id=nobody");
  await button("List").click();
  assert.match(await refuseToDiscard(t, () => page.getByRole("link", { name: "Enrollment" }).click()), /running call/);

  await t.shell(`touch ${gate}`);
  await select("");
  await button("Call").click();
  await page.locator("pre", { hasText: "ended" }).waitFor();
  assert.equal(await page.getByLabel("Payload").inputValue(), payload);
}

/** @param {Tools} t */
export async function settings_keep_their_edits_and_undo_separately(t) {
  const { page, api, visit, button, enter } = t;
  const field = (/** @type {string} */ name) => page.getByLabel(name, { exact: true });
  const valueOf = async (/** @type {string} */ name) =>
    (await api("GET", "/v1/settings")).settings.find((/** @type {any} */ s) => s.name === name).value;
  const original = await valueOf("max_lost");

  await visit("settings");
  await field("max_lost").fill(" 7 ");
  await page.getByLabel("Search settings").fill("snoozes");
  await refuseToDiscard(t, () => page.getByRole("link", { name: "Jobs", exact: true }).click());
  await enter(button("Save"));
  const saved = page.locator(".toast", { hasText: "max_lost set to 7" });
  await saved.waitFor();

  await api("PATCH", "/v1/settings", { max_snoozes: "77" });
  await button("Undo", saved).click();
  await t.expectText("Undone");
  assert.deepEqual([await valueOf("max_lost"), await valueOf("max_snoozes")], [original, "77"]);
  await api("PATCH", "/v1/settings", { max_snoozes: null });
}

/** @param {Tools} t */
export async function a_join_token_has_labels_without_spaces({ api, visit, button, confirm }) {
  await visit("enrollment");
  await button("New join token").click();
  await confirm({ Labels: "role = web " });
  assert.deepEqual((await api("GET", "/v1/join-tokens")).join_tokens[0].grant.labels, { role: "web" });
}
