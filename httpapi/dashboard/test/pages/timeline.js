// Tests the timelines of jobs and runs with their pane, and the states of steps inside loops.

import assert from "node:assert/strict";
import { violations } from "../axe.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function the_slowest_of_600_items_is_three_clicks_away({ page, api, visit, expectText }) {
  const step = {
    id: "each",
    foreach: "${{ range(600) }}",
    job: "sleep",
    with: { for: "${{ item == 416 ? '1h' : '0s' }}" },
  };
  await api("PUT", "/v1/workflows/import", { workflow: "import", steps: [step] });
  const began = Date.now();
  const { id } = await api("POST", "/v1/workflows/import/runs", {});
  await until(async () => (await api("GET", `/v1/runs/${id}`)).steps[0].items.completed === 599);
  // Let the remaining item run for longer than any other item can have taken.
  const longest = Date.now() - began;
  await until(
    async () => (await api("GET", `/v1/runs/${id}/timeline?step=each&limit=417`)).spans[416].run_time_ms > longest,
  );
  await api("POST", `/v1/runs/${id}/cancel`);
  await api("GET", `/v1/runs/${id}?wait=30s`);

  await visit("");
  for (const name of ["Workflows", "Runs"]) await page.getByRole("navigation").getByRole("link", { name }).click();
  const requested = new Set();
  page.on("request", (r) => r.url().includes("/v1/") && requested.add(r.url()));
  await page.getByRole("row", { name: "import" }).click();
  await expectText("Showing 5 slowest of 600.");
  const slowest = page.locator(".timeline li li a").first();
  assert.equal(await slowest.innerText(), "each #417");
  assert.ok(requested.size < 15, [...requested].join());
  await slowest.click();
  await page.locator(".pane .json").getByText("1h").waitFor();
}

/** @param {Tools} t */
export async function nested_loops_child_runs_and_retries_expand({ page, api, visit, button, expectText }) {
  await api("PUT", "/v1/workflows/child", { workflow: "child", steps: [{ id: "leaf", job: "echo" }] });
  const steps = [
    {
      id: "outer",
      foreach: [1, 2],
      steps: [{ id: "inner", foreach: [1, 2], steps: [{ id: "deep", workflow: "child" }] }],
    },
    { id: "poll", job: "echo", repeat: { until: "${{ index == 2 }}", delay: "0s" } },
    { id: "fleet", agents: "id=ant", job: "echo" },
    { id: "flaky", job: "fail", retry: { max_attempts: 2, initial: "10ms" } },
  ];
  await api("PUT", "/v1/workflows/nested", { workflow: "nested", steps });
  const { id } = await api("POST", "/v1/workflows/nested/runs?wait=50s", {});
  await visit(`runs/${id}?step=deep`);
  await page.locator(".node.completed", { hasText: /deep\s*4 completed/ }).waitFor();
  await expectText("This step is inside the loop outer: 4 completed.");
  for (const name of ["outer #2", "inner #1", "deep"]) await button("Show details of " + name).click();
  for (const name of ["leaf", "poll #1", "poll #3", "fleet #1"])
    await page.locator(".timeline").getByRole("link", { name }).waitFor();
  assert.equal(await page.locator(".span", { hasText: "2 attempts" }).locator("i.failed").count(), 2);

  // A workflow step fixes the run's input, and a run cannot be repeated without its workflow.
  const actions = async () => (await page.locator(".page-head button:not(.plain)").allInnerTexts()).join();
  assert.equal(await actions(), "Retry,Run again,Delete");
  await api("DELETE", "/v1/workflows/nested");
  await page.reload();
  await until(async () => (await actions()) === "Delete");
}

/** @param {Tools} t */
export async function the_failed_item_of_nested_loops_comes_first({ page, api, visit }) {
  const inner = {
    id: "inner",
    foreach: "${{ range(item) }}",
    job: "sleep",
    with: { for: "${{ item == 6 ? 'never' : '50ms' }}" },
    retry: { max_attempts: 1 },
  };
  const steps = [{ id: "outer", foreach: [1, 1, 1, 1, 1, 1, 7], steps: [inner] }];
  await api("PUT", "/v1/workflows/w", { workflow: "w", steps });
  await visit("runs/" + (await api("POST", "/v1/workflows/w/runs?wait=50s", {})).id);
  const rows = page.locator(".timeline a");
  await until(async () => (await rows.allInnerTexts()).join().startsWith("outer,outer #7,inner,inner #7"));
  await selectedRow(page, "inner #7").waitFor();
  await page.locator(".pane .json").getByText("never").waitFor();
}

/**
 * @param {Tools["page"]} page
 * @param {string} name
 */
const selectedRow = (page, name) => page.locator('.timeline a[aria-current="true"]', { hasText: name });

/** An order that fails in its grandchild, because the address has no postal code. See shop-worker.go. */
const badOrder = { order: 7312, address: "12 Harbor Road" };

/** @param {Tools} t */
export async function the_failing_line_of_a_grandchild_is_three_clicks_away(t) {
  const { page, api, visit, cluster, namespace } = t;
  const stop = await cluster.startShopWorker(namespace);
  const order = await api("POST", "/v1/jobs?wait=50s", { type: "order.fulfill", payload: badOrder });
  await stop();

  await visit("");
  await page.locator(".top-errors li", { hasText: "order.fulfill" }).getByRole("link").click();
  await page.getByRole("link", { name: String(order.id), exact: true }).click();
  const pane = page.locator(".pane");
  const stack = pane.getByRole("group", { name: "Stack trace" });
  await stack.getByText(/main\.printLabel/).waitFor();
  await selectedRow(page, "label.print").waitFor();
  await pane.getByRole("log").getByText("printing the label").waitFor();
  await pane.locator(".json").getByText("12 Harbor Road").waitFor();
  assert.equal(await page.getByText("No log output").count(), 0);

  const rows = (await page.locator(".timeline a").allInnerTexts()).map((name) => name.replace(/ #.*/, ""));
  assert.deepEqual(rows, ["reserve", "charge", "ship", "order.ship", "pack", "label", "label.print"]);

  assert.doesNotMatch(await stack.innerText(), /sdk\/go/);
  await stack.locator("summary").last().click();
  assert.match(await stack.innerText(), /sdk\/go/);

  for (const width of [1280, 360]) {
    await page.setViewportSize({ width, height: 800 });
    const [timeline, details] = await Promise.all([page.locator(".timeline").boundingBox(), pane.boundingBox()]);
    assert.equal(timeline?.y === details?.y, width === 1280, "the pane is beside the timeline, except on a phone");
    assert.equal(await stack.evaluate((e) => e.scrollWidth - e.clientWidth), 0);
    for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
      await page.emulateMedia({ colorScheme });
      assert.deepEqual(await violations(page), []);
    }
  }

  await selectedRow(page, "label.print").click();
  await page.evaluate(() => new Promise(requestAnimationFrame));
  assert.ok(((await pane.boundingBox())?.y ?? -1) >= 0, "the top of the pane is on the screen");

  // A job that only passed on its child's failure links to it.
  await page.locator(".timeline").getByRole("link", { name: "order.ship" }).click();
  await pane.getByRole("link", { name: "label", exact: true }).click();
  await stack.getByText(/main\.printLabel/).waitFor();
}

/** @param {Tools} t */
export async function an_error_raised_while_handling_a_failed_child_is_the_cause(t) {
  const { page, api, visit, cluster, namespace } = t;
  const stop = await cluster.startShopWorker(namespace);
  const job = await api("POST", "/v1/jobs?wait=50s", { type: "order.ship", payload: badOrder });
  await stop();

  // Python attributes an exception in an except block to the step whose error was being handled.
  const error = { kind: "ZeroDivisionError", message: "division by zero", step: "label", stack: "return 1/0" };
  await page.route(
    (url) => url.pathname.endsWith(`/v1/jobs/${job.id}`),
    (route) => route.fulfill({ json: { ...job, error } }),
  );
  await visit(`jobs/${job.id}`);
  await page.getByText(error.stack).waitFor();
  assert.equal(await page.locator(".pane").count(), 0);

  await page.locator(".timeline").getByRole("link", { name: "label", exact: true }).click();
  await page
    .locator(".pane")
    .getByText(/main\.printLabel/)
    .first()
    .waitFor();
  assert.ok(await page.getByText(error.stack).isVisible());
}

/** @param {Tools} t */
export async function the_keyboard_selects_rows_and_the_url_keeps_the_selection(t) {
  const { page, api, visit, cluster, namespace, tabTo } = t;
  const stop = await cluster.startShopWorker(namespace);
  const payload = { order: 7313, address: "12 Harbor Road, 04101" };
  const { id } = await api("POST", "/v1/jobs?wait=50s", { type: "order.fulfill", payload });
  await stop();

  await visit(`jobs/${id}`);
  const json = page.locator(".pane .json");
  await tabTo(page.getByRole("link", { name: "reserve" }));
  await page.keyboard.press("Enter");
  await json.getByText("shelf 14").waitFor();
  await page.keyboard.press("ArrowDown");
  await json.getByText("ch_7313").waitFor();
  assert.match(page.url(), /\?step=charge&/);

  // After a reload, the completed child is expanded again to show the selected step.
  await t.button(/details of order.ship/).click();
  await page.getByRole("link", { name: "pack" }).click();
  await page.reload();
  await selectedRow(page, "pack").waitFor();
  await json.getByText("small box").waitFor();
}

/** @param {Tools} t */
export async function a_failed_run_opens_on_the_cause_below_its_jobs({ page, api, visit, cluster, namespace }) {
  const stop = await cluster.startShopWorker(namespace);
  const once = { max_attempts: 1 };
  await api("PUT", "/v1/workflows/inner", {
    workflow: "inner",
    steps: [{ id: "send", job: "order.ship", with: badOrder, retry: once }],
  });
  await api("PUT", "/v1/workflows/outer", { workflow: "outer", steps: [{ id: "nested", workflow: "inner" }] });
  await api("PUT", "/v1/workflows/direct", {
    workflow: "direct",
    steps: [{ id: "print", job: "label.print", with: badOrder, retry: once }],
  });
  const outer = await api("POST", "/v1/workflows/outer/runs?wait=50s", {});
  const direct = await api("POST", "/v1/workflows/direct/runs?wait=50s", {});
  await stop();

  const failingLine = page.locator(".pane .stack").getByText(/main\.printLabel/);
  await visit(`runs/${outer.id}`);
  await failingLine.waitFor();
  await selectedRow(page, "label.print").waitFor();
  await page.locator(".timeline").getByRole("link", { name: "send" }).click();
  await page.locator(".pane").getByRole("log").getByText("packing order 7312").first().waitFor();
  assert.deepEqual(await violations(page), []);

  await visit(`runs/${outer.id}?step=nope`);
  await page.getByText("This run has no such step.").waitFor();
  await page.getByRole("region", { name: "Error" }).locator('a[href*="run="]').click();
  await selectedRow(page, "send").waitFor();

  await visit(`runs/${direct.id}`);
  await failingLine.waitFor();
  await selectedRow(page, "print").waitFor();
}

/** @param {Tools} t */
export async function dragging_zooms_the_time_axis({ page, api, visit, button }) {
  const steps = [
    { id: "first", job: "sleep", with: { for: "100ms" } },
    { id: "approve", needs: ["first"], approval: { message: "Continue?" } },
  ];
  await api("PUT", "/v1/workflows/w", { workflow: "w", steps });
  const { id } = await api("POST", "/v1/workflows/w/runs", {});
  const first = await until(async () =>
    (await api("GET", `/v1/runs/${id}`)).steps.find((/** @type {any} */ s) => s.finished_at),
  );
  const took = Date.parse(first.finished_at) - Date.parse(first.started_at);
  await page.clock.setFixedTime(Date.now() + 20 * took);
  await visit(`runs/${id}`);

  const track = page.locator(".span", { hasText: "first" }).locator(".track");
  await track.scrollIntoViewIfNeeded();
  const { x = 0, y = 0, width = 0 } = (await track.boundingBox()) ?? {};
  const share = async () => ((await track.locator("i.waiting").boundingBox())?.width ?? 0) / width;
  await until(async () => (await share()) < 0.1);
  const before = await share();

  await page.mouse.move(x + width / 8, y + 4);
  await page.mouse.down();
  await page.mouse.move(x - 20, y + 4, { steps: 4 });
  await page.mouse.up();
  await until(async () => (await share()) > 2 * before);
  assert.equal(await selectedRow(page, "first").count(), 0, "a drag selects no row");

  await button("Reset zoom").click();
  await until(async () => (await share()) < 0.1);
  await page.locator(".timeline").getByRole("link", { name: "first" }).press("z");
  await until(async () => (await share()) > 0.9);
  await page.keyboard.press("Escape");
  await until(async () => (await share()) < 0.1);
}
