// Checks that apply to every page.

import assert from "node:assert/strict";
import { pages } from "../../web/pages.js";
import { violations } from "../axe.js";
import { makeExamples } from "../examples.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function pass_axe_in_both_themes({ page, api, visit, dialog, expectText }) {
  const found = [];
  await visit("jobs");
  await expectText("No jobs yet");
  found.push(...(await violations(page)));
  for (const path of await makeExamples(api, "some text")) {
    await visit(path);
    await page.emulateMedia({ colorScheme: "light" });
    found.push(...(await violations(page)));
    await page.emulateMedia({ colorScheme: "dark" });
    found.push(...(await violations(page, { runOnly: ["color-contrast"] })));
  }
  await visit("limits");
  for (const open of [() => page.keyboard.press("Control+k"), () => page.getByText("New limit").click()]) {
    await open();
    await dialog.waitFor();
    found.push(...(await violations(page)));
    await page.keyboard.press("Escape");
  }
  assert.deepEqual(found, []);
}

/** @param {Tools} t */
export async function keep_markup_as_text_and_fit_a_phone_in_both_directions({ page, api, visit }) {
  const markup = `"><img/src=x/onerror=owned=1><script>owned=1</script>`;
  // The API rejects markup in type and queue names.
  for (const job of [{ type: markup }, { type: "echo", queue: markup }])
    await assert.rejects(api("POST", "/v1/jobs", job), /: 400 /);
  // Check that each page displays the markup as plain text. A page that omitted the markup would
  // pass the escaping check without being tested. The regular expression below matches the exempt
  // pages, which show only names and numbers or keep the markup inside form fields.
  const without =
    /^(runs|schedules\?view=timeline|queues|types|cluster|quotas|enrollment|secrets|alerts|audit|\w+\/new|schedules\/\w+\/edit)$/;
  await page.setViewportSize({ width: 360, height: 740 });
  const tooWide = [];
  for (const path of await makeExamples(api, markup)) {
    await visit(path);
    if (!without.test(path)) await page.getByText("<script>owned=1</script>").first().waitFor({ state: "attached" });
    assert.equal(await page.locator("main img, body script").count(), 0, path);
    for (const dir of ["rtl", "ltr"]) {
      const excess = await page.evaluate((dir) => {
        document.dir = dir;
        return Math.max(
          ...[...document.querySelectorAll("html, main, .top, .card, .table")].map(
            (e) => e.scrollWidth - e.clientWidth,
          ),
        );
      }, dir);
      if (excess > 0) tooWide.push(`${path}, ${dir}: ${excess} px`);
    }
  }
  assert.deepEqual(tooWide, []);
  assert.equal(await page.evaluate("window.owned"), undefined);
}

/** @param {Tools} t */
export async function open_by_their_keys_within_the_size_budget({ page, visit }) {
  await visit("");
  await page.evaluate(() => performance.setResourceTimingBufferSize(5000));
  // Test the job form's shortcut last. That form focuses a text input, so any later shortcut would
  // be typed into the input.
  for (const { keys, title } of [
    ...pages.filter((p) => p.keys?.startsWith("g")),
    ...pages.filter((p) => p.keys === "n"),
  ]) {
    for (const key of keys?.split(" ") ?? []) await page.keyboard.press(key);
    await page.getByRole("heading", { level: 1, name: title }).waitFor();
  }
  const loaded = await page.evaluate(() => performance.getEntriesByType("resource").map((r) => r.toJSON()));
  assert.deepEqual(
    loaded.filter((r) => r.name.includes("/lazy/")),
    [],
    "the editor and graph libraries must not load until they are needed",
  );
  const size = loaded.filter((r) => r.name.includes("/dashboard/")).reduce((n, r) => n + r.encodedBodySize, 0);
  assert.ok(size > 0 && size <= 345_000, `${size} bytes`);
}
