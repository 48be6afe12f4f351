// The rules that every form, dialog and list follows. Each test fails if a form is missing from ../forms.js.

import assert from "node:assert/strict";
import { violations } from "../axe.js";
import {
  countInPages,
  expectSessionEnd,
  fieldOf,
  interceptWrites,
  listForms,
  nameOf,
  openForm,
  reject,
} from "../forms.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */
/** @typedef {import("../forms.js").Form} Form */

/**
 * Returns the strings, numbers and booleans in a JSON value, except those in the named fields.
 * @param {unknown} value
 * @param {string[]} except
 * @returns {unknown[]}
 */
const leavesOf = (value, except) =>
  value && typeof value === "object"
    ? Object.entries(value).flatMap(([name, v]) => (except.includes(name) ? [] : leavesOf(v, except)))
    : [value];

/** @param {Tools} t */
export async function a_form_sends_what_it_shows(t) {
  const { forms } = await listForms(t);
  for (const form of forms) {
    const { scope, save } = await openForm(t, form);
    if (form.open) assert.deepEqual(await violations(t.page), [], nameOf(form));
    const { shown, unticked } = await scope.evaluate((root) => {
      const controls = [...root.querySelectorAll("input, textarea, select")].filter((c) => c.checkVisibility());
      const texts = controls.map((/** @type {any} */ c) => c.selectedOptions?.[0].text ?? c.value);
      const boxes = root.querySelectorAll("form [type=checkbox]:not(:checked)");
      return {
        shown: [...texts, root.querySelector("h2")?.textContent].join("\n"),
        unticked: [...boxes].filter((box) => box.checkVisibility()).length,
      };
    });

    const { writes, stop } = await interceptWrites(t, reject);
    await t.enter(save);
    const request = await until(() => writes[0]);
    await stop();

    const sent = decodeURIComponent(request.url()) + (request.postData() ?? "");
    for (const text of Object.values(form.fill)) assert.ok(sent.includes(text), `${nameOf(form)}: ${text} in ${sent}`);
    const isJson = request.headers()["content-type"] === "application/json";
    const input = new URL(request.url()).searchParams.get("input"); // of a dry run
    const leaves = leavesOf(isJson ? request.postDataJSON() : JSON.parse(input ?? "{}"), form.implied ?? []);
    const unseen = leaves.filter((v) => v === "" || (v !== false && !shown.includes(String(v))));
    assert.deepEqual(unseen, [], `${nameOf(form)} sends values that it does not show`);
    assert.equal(
      leaves.filter((v) => v === false).length,
      unticked - (form.unsentBoxes ?? 0),
      `${nameOf(form)}: unticked boxes in ${sent}`,
    );
  }
}

/** @param {Tools} t */
export async function new_never_overwrites_and_edit_never_erases(t) {
  const { page, enter, button, dialog } = t;
  const { forms } = await listForms(t);
  for (const form of forms) {
    const fill = { ...form.fill, ...form.taken };
    const { scope, save } = await openForm(t, { ...form, fill });
    if (!form.taken && !form.rival) {
      const { writes, stop } = await interceptWrites(t, reject);
      await enter(save);
      const request = await until(() => writes[0]);
      await stop();
      const isSafe = request.method() === "POST" || request.headers()["if-match"] || request.url().includes("sha256");
      assert.ok(isSafe, `${nameOf(form)} needs the field taken or rival`);
      continue;
    }

    await form.rival?.();
    await enter(save);
    const message = await scope.getByRole("alert").innerText();
    assert.match(message, form.taken ? /already exists/ : /changed while you were editing/, nameOf(form));
    assert.doesNotMatch(message, /If-|\/v1\/|revision/, nameOf(form));
    for (const [label, text] of Object.entries(fill)) {
      const kept = await fieldOf(scope, label).evaluate((/** @type {any} */ e) => e.value ?? e.textContent);
      assert.ok(kept.replace(/\s/g, "").includes(text.replace(/\s/g, "").slice(1, -1)), `${nameOf(form)}: ${kept}`);
    }
    if (!form.rival) continue;
    await enter(save);
    await page.locator(".toast.done").first().waitFor();
    await save.waitFor({ state: "detached" });

    if (!form.loads) continue;
    const opener = button(form.open?.[0] ?? "").first();
    await page.route("**" + form.loads, (route) => route.abort());
    await enter(opener);
    await page.locator(".toast.error", { hasText: "Cannot reach the node" }).getByLabel("Dismiss").click();
    assert.equal(await dialog.count(), 0, `${nameOf(form)} opens without its data`);
    await page.unroute("**" + form.loads);
  }

  // The second save has kept the changes of both users.
  const { api, namespace } = t;
  const quotas = await api("GET", `/v1/namespaces/${namespace}/quotas`);
  const limit = await api("GET", "/v1/limits/database");
  const schedule = await api("GET", "/v1/schedules/nightly");
  assert.deepEqual([quotas.agents, quotas.pending_jobs], [7, 900]);
  assert.deepEqual([limit.weight, limit.concurrency, limit.description], [4, 3, "example"]);
  assert.deepEqual([schedule.jitter, schedule.expressions], ["5s", ["@yearly"]]);
}

/** @param {Tools} t */
export async function an_edit_reports_that_its_resource_was_deleted(t) {
  const { forms } = await listForms(t);
  assert.deepEqual(forms.filter((f) => f.rival && f.deleted === undefined).map(nameOf), [], "add the field deleted");
  for (const form of forms) {
    if (!form.deleted) continue;
    const { scope, save } = await openForm(t, form);
    await t.api("DELETE", form.deleted);
    await t.enter(save);
    assert.match(await scope.getByRole("alert").innerText(), /deleted while you were editing/, nameOf(form));
    await t.enter(save);
    await save.waitFor({ state: "detached" });
    await t.api("GET", form.deleted);
    if (form.deleted.includes("/alerts/")) await t.api("DELETE", form.deleted); // it would keep its channel
  }
}

/** @param {Tools} t */
export async function a_late_response_leaves_the_next_page_open(t) {
  const { page, enter } = t;
  const navigations = /\ballowLeave\b|\bthen: .*\b(navigate|returnToList)\(/g;
  assert.deepEqual(countInPages(navigations), {}, "navigate in the leave option");
  const { forms } = await listForms(t);
  for (const form of forms) {
    const { save } = await openForm(t, form);
    let isHeld = true;
    const json = { id: 1, name: "late", version: 1, agents: [], schedules: [], count: 0 };
    const { writes, stop } = await interceptWrites(t, (route) =>
      until(() => !isHeld).then(() => route.fulfill({ json })),
    );
    await enter(save);
    const request = await until(() => writes[0]);
    await t.visit("audit");
    isHeld = false;
    await (await request.response())?.finished();
    await stop();
    await page.evaluate(() => fetch("healthz"));
    assert.match(page.url(), /#\/audit/, nameOf(form));
  }
}

/** @param {Tools} t */
export async function an_unknown_outcome_stays_unknown(t) {
  const { page, enter, button } = t;
  const { forms } = await listForms(t);
  const { paths } = await t.api("GET", "/openapi.json");
  for (const form of forms) {
    const { scope, save } = await openForm(t, form);
    let isHeld = true;
    const { writes, stop } = await interceptWrites(t, async (route, count) => {
      await until(() => !isHeld);
      await (count === 1 ? route.abort() : reject(route));
    });
    await enter(save);
    const first = await until(() => writes[0]);
    await scope.getByText("cannot be withdrawn").waitFor();
    const editable = ":is(input, textarea, select):not([readonly], [inert])";
    assert.equal(await scope.locator(editable).count(), 0, `${nameOf(form)} accepts input that it will not send`);
    if (form.open) {
      assert.ok(await button("Cancel", scope).isDisabled(), nameOf(form));
      await page.keyboard.press("Escape");
      await button("Close", scope).click();
    }

    isHeld = false;
    await scope.getByText("may have been saved").waitFor();
    await stop();
    const route = Object.keys(paths).find((p) =>
      new RegExp(p.replace(/\{\w+\}/g, "[^/]+") + "(\\?|$)").test(first.url()),
    );
    const mayRepeat = JSON.stringify(paths[route ?? ""][first.method().toLowerCase()].parameters ?? []).includes(
      "Request-Id",
    );
    const ids = writes.map((w) => w.headers()["orrery-request-id"]);
    assert.deepEqual(ids, Array(mayRepeat ? 2 : 1).fill(ids[0]), nameOf(form));
  }
}

/** @param {Tools} t */
export async function an_action_affects_only_what_is_visible_and_asks_first(t) {
  const { page, api, visit, enter } = t;
  const { paths } = await listForms(t);
  const lists = { "jobs.js": "jobs", "schedules.js": "schedules" };
  assert.deepEqual(Object.keys(countInPages(/\bselectable\b/g)), Object.keys(lists), "add the new list");
  for (const path of Object.values(lists)) {
    const selected = page.getByRole("button", { name: /Clear selection|Pause selected/ });
    await visit(path);
    await page.getByRole("grid").getByRole("checkbox").first().check();
    await selected.waitFor();
    await visit(path + "?filter=type%3Decho"); // as a link or the palette does
    await selected.waitFor({ state: "detached" });
  }

  const { id } = await api("POST", "/v1/jobs", { type: "leaving" });
  await visit("jobs?filter=state%3Dpending");
  await page.getByLabel(`Select ${id}`, { exact: true }).check();
  await api("POST", `/v1/jobs/${id}/cancel`);
  await page.locator(".bulk").waitFor({ state: "detached" });

  // Any other button must be harmless if it writes without asking.
  const harmless =
    /^(Resume|Retry|Run now|Run schedule again|Send test|Close|Unmute|Approve|Reject|Send|Save|Submit|Call|Verify|Download)/;
  const { writes } = await interceptWrites(t, reject);
  for (const path of paths) {
    await visit(path);
    const labels = await page
      .locator("main .actions button:not([aria-disabled=true], :disabled):visible")
      .allInnerTexts();
    for (const label of new Set(labels.map((l) => l.trim()).filter((l) => l && !harmless.test(l)))) {
      await visit("operations");
      await visit(path);
      await enter(t.button(label).first());
      await page.evaluate(() => fetch("healthz"));
      assert.equal(writes.length, 0, `${path}: ${label}`);
    }
  }
}

/** @param {Tools} t */
export async function a_double_click_or_enter_acts_once(t) {
  const { page, visit, button, dialog } = t;
  const { forms } = await listForms(t);
  for (const form of forms) {
    const { scope, save } = await openForm(t, form);
    let isHeld = true;
    const { writes, stop } = await interceptWrites(t, (route) => until(() => !isHeld).then(() => reject(route)));
    await save.dblclick();
    await page.keyboard.press("Enter");
    isHeld = false;
    await scope.getByText("rejected by the test").waitFor();
    await stop();
    assert.equal(writes.length, 1, nameOf(form));
    assert.equal(await page.locator(".toast.done").count(), 0, `${nameOf(form)} reports a rejected write as a success`);
  }

  // The second Enter would confirm the dialog that the first one has opened.
  const { writes, stop } = await interceptWrites(t, reject);
  await visit("secrets");
  await button("Delete").focus();
  await page.keyboard.press("Shift"); // so that the next Enter does not count as a repeat of the last form's
  await page.keyboard.down("Enter");
  await dialog.waitFor();
  await page.keyboard.down("Enter");
  await page.keyboard.up("Enter");
  await button("Cancel", dialog).click();

  const approval = await openForm(t, /** @type {Form} */ (forms.find((form) => form.submit === "Approve")));
  await approval.scope.getByLabel("Reason").fill("do not ship");
  await page.keyboard.press("Enter");
  await visit("operations");
  assert.deepEqual(writes, []);
  await stop();

  // Reset takes the place of Save. The operating system numbers the clicks of a double click.
  await visit("settings");
  await page.getByLabel("retention_failed").fill("95d");
  await button("Save").click();
  const row = page.locator(".settings li", { hasText: "retention_failed" });
  await button("Reset", row).waitFor();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await page.evaluate(() => new Promise(requestAnimationFrame));
  assert.equal(await dialog.count(), 0);
  await t.api("PATCH", "/v1/settings", { retention_failed: null });
}

/** @param {Tools} t */
export async function nothing_outlives_a_session(t) {
  const { page, api, dialog } = t;
  const { forms } = await listForms(t);
  for (const form of forms) {
    await openForm(t, form);
    await expectSessionEnd(t);
  }

  const issue = async (/** @type {string} */ role) => {
    const identity = `${role}-${t.namespace}`;
    await api("PUT", "/v1/identities/" + identity, { roles: [{ role, namespace: "*" }] });
    return api("POST", "/v1/tokens", { identity });
  };
  const [admin, viewer] = [await issue("admin"), await issue("viewer")];
  await t.signIn(admin.token);
  await t.visit("tokens");
  await t.button("New token").click();
  await t.confirm({ Identity: admin.identity });
  const shown = await dialog.locator("pre").innerText();
  await api("DELETE", "/v1/identities/" + admin.identity);
  await page.getByLabel("Token", { exact: true }).fill(viewer.token);
  await t.button("Sign in").click();
  await page.locator("nav.menu").waitFor();
  assert.ok(!(await page.content()).includes(shown));
}
