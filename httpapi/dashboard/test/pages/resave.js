// Checks that saving an unchanged form changes nothing, for the cases in testdata/resave-cases.json.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** @typedef {import("../pages.test.js").Tools} Tools */
/** @typedef {{kind: string, name: string, path: string, read?: string, body: object}} Resource */

/** @type {{setup: Resource[], cases: Resource[]}} */
const table = JSON.parse(readFileSync(new URL("../../../../testdata/resave-cases.json", import.meta.url), "utf8"));

/**
 * The page of each kind that has a form, and the button that opens the form. An unchanged workflow cannot be saved.
 * @type {Record<string, (name: string) => [page: string, opener?: string]>}
 */
const forms = {
  schedule: (name) => [`schedules/${name}/edit`],
  desired: (name) => [`agents/${name}`, "Set desired state"],
  queue_limit: (name) => [`limits/queue:${name}`, "Edit"],
  limit: (name) => [`limits/${name}`, "Edit"],
  channel: () => ["channels", "Edit"],
  alert: (name) => [`alerts/${name}`, "Edit"],
  quotas: () => ["quotas", "Edit"],
};

/** A write may advance the first three even if it stores the same values, and a quota's usage counts the page's streams. */
const volatileFields = ["revision", "version", "updated_at", "usage"];

/** @param {unknown} resource */
const settingsOf = (resource) =>
  JSON.stringify(resource, (key, value) => (volatileFields.includes(key) ? undefined : value));

/** @param {Tools} t */
export async function saving_an_unchanged_form_changes_nothing({ page, api, visit, button, namespace, startAgent }) {
  const inOwnNamespace = (/** @type {string} */ path) => path.replace("namespaces/limited", `namespaces/${namespace}`);
  const kill = await startAgent("twin");
  for (const { path, body } of table.setup) await api("PUT", inOwnNamespace(path), body);

  for (const { kind, name, path, read = path, body } of table.cases) {
    const [location, opener] = forms[kind]?.(name) ?? [];
    if (!location) continue;
    await api("PUT", inOwnNamespace(path), body);
    const before = await api("GET", inOwnNamespace(read));

    await visit(location);
    if (opener) await button(opener).click();
    const [response] = await Promise.all([
      page.waitForResponse((r) => ["PUT", "PATCH"].includes(r.request().method())),
      page.getByRole("button", { name: "Save", exact: true }).click(),
    ]);
    assert.ok(response.ok(), `${path}: ${await response.text()}`);

    assert.equal(settingsOf(await api("GET", inOwnNamespace(read))), settingsOf(before));
  }
  await kill();
}
