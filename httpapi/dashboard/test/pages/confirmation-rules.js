// The rules that every confirmation follows. Each test fails if a confirmation is missing from ../confirmations.js.

import assert from "node:assert/strict";
import { violations } from "../axe.js";
import { findOpener, listConfirmations } from "../confirmations.js";
import { expectSessionEnd, interceptWrites, refuseToDiscard, reject } from "../forms.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */
/** @typedef {import("../confirmations.js").Confirmation} Confirmation */

/**
 * Runs a check for each confirmation, and names the one that fails.
 * @param {Tools} t
 * @param {(confirmation: Confirmation) => Promise<void>} check
 */
async function forEachConfirmation(t, check) {
  for (const confirmation of await listConfirmations(t)) {
    await check(confirmation).catch((cause) => {
      throw new Error(`${confirmation.file}: ${confirmation.button}`, { cause });
    });
  }
}

/**
 * Like findOpener, but keeps the page's writes from the cluster.
 * @param {Tools} t
 * @param {Confirmation} confirmation
 * @param {Parameters<typeof interceptWrites>[1]} respond
 */
async function intercept(t, confirmation, respond) {
  /** @type {import("playwright-core").Request[]} */
  let writes = [];
  const opener = await findOpener(t, confirmation, async () => ({ writes } = await interceptWrites(t, respond)));
  return { opener, writes };
}

/** @param {Tools} t */
export async function an_action_asks_first_and_acts_once(t) {
  const { page, dialog, expectText } = t;
  await forEachConfirmation(t, async (confirmation) => {
    const { opener, writes } = await intercept(t, confirmation, reject);
    await until(() => opener.isEnabled());
    await opener.press("Shift");
    await page.keyboard.down("Enter");
    await dialog.waitFor();
    await page.keyboard.down("Enter"); // a held key reaches the dialog's default button
    await page.keyboard.up("Enter");
    if (!confirmation.asksOnlyForReason) assert.match(await dialog.locator("form > div").innerText(), /\w+ \w+/);
    assert.deepEqual(await violations(page), []);
    assert.equal(writes.length, 0);

    await dialog.locator("footer button").last().dblclick();
    await expectText("rejected by the test");
    assert.equal(writes.length, 1);
    assert.equal(await dialog.count(), 0);
    assert.equal(await page.locator(".toast.done").count(), 0, "a rejected write was reported as a success");
  });
}

/** @param {Tools} t */
export async function a_reason_is_sent_and_never_dropped_without_asking(t) {
  const { page, dialog, enter, confirm } = t;
  await forEachConfirmation(t, async (confirmation) => {
    const { opener, writes } = await intercept(t, confirmation, reject);
    await enter(opener);
    await dialog.waitFor();
    const reason = dialog.getByLabel("Reason");
    if (!(await reason.count())) return;

    await reason.fill("a full disk");
    await refuseToDiscard(t, () => page.keyboard.press("Escape"));
    await confirm();
    assert.equal((await until(() => writes[0])).postDataJSON().reason, "a full disk");
    await t.expectText("rejected by the test");

    if (confirmation.file === "jobs-bulk.js") return; // the selection ends with the attempt
    await enter(opener);
    assert.equal(await reason.inputValue(), "a full disk");
    await t
      .button(/^(Cancel|Back)$/, dialog)
      .first()
      .click();
  });
}

/** @param {Tools} t */
export async function an_unknown_outcome_stays_unknown(t) {
  await forEachConfirmation(t, async (confirmation) => {
    const { opener, writes } = await intercept(t, confirmation, (route, n) =>
      n === 1 ? route.abort() : reject(route),
    );
    await t.enter(opener);
    await t.confirm();
    await t.expectText(/may have been/);
    assert.equal(new Set(writes.map((w) => w.headers()["orrery-request-id"])).size, 1);
  });
}

/** @param {Tools} t */
export async function an_action_spares_what_has_changed(t) {
  const { page, enter, confirm, dialog } = t;
  // Tokens, join tokens and finished batches never change.
  const unchanging = ["batch.js", "enrollment.js", "tokens.js"];
  await forEachConfirmation(t, async (confirmation) => {
    if (!confirmation.rival) {
      const { opener, writes } = await intercept(t, confirmation, reject);
      await enter(opener);
      await confirm();
      const isDeletion = (await until(() => writes[0])).method() === "DELETE";
      return assert.ok(!isDeletion || unchanging.includes(confirmation.file), "add the field rival");
    }

    await enter(await findOpener(t, confirmation));
    await dialog.waitFor();
    await confirmation.rival();
    await confirm();
    await page.locator(".toast.error", { hasText: /has changed since|is enrolled with the key/ }).waitFor();
  });
}

/** @param {Tools} t */
export async function nothing_outlives_a_session(t) {
  await forEachConfirmation(t, async (confirmation) => {
    const { opener } = await intercept(t, confirmation, reject);
    await t.enter(opener);
    await t.dialog.waitFor();
    await expectSessionEnd(t);
  });
}

/** @param {Tools} t */
export async function a_stale_node_confirms_no_consequences({
  page,
  api,
  namespace,
  visit,
  button,
  confirm,
  expectText,
}) {
  const name = "stale-" + namespace;
  await api("PUT", "/v1/namespaces/" + name, {});
  await visit("settings");
  await button("Delete", page.locator(".items > li", { hasText: name })).click();
  await expectText("also deletes");
  const headers = { "Orrery-Stale": "true" };
  await page.route("**/v1/secrets?*", (route) => route.fulfill({ json: { secrets: [] }, headers }));
  await confirm();
  await expectText("Nothing was changed, because this node is out of sync");
  await api("GET", "/v1/namespaces/" + name);
}
