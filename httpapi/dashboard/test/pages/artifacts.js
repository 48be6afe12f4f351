// Tests of the artifact pages.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { uploadArtifact } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function a_slow_upload_shows_its_progress(t) {
  const { page, context, api, visit, button, dialog, enter, expectText } = t;
  const size = 2 << 20;
  await visit("artifacts");
  await button("Upload").click();
  await dialog
    .getByLabel("File")
    .setInputFiles({ name: "big.bin", mimeType: "text/plain", buffer: Buffer.alloc(size) });
  await dialog.getByLabel("Keep for").fill("soon");
  await enter(button("Upload", dialog));
  await dialog.getByRole("alert").getByText("retention").waitFor();

  const network = await context.newCDPSession(page);
  const slow = { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput: size / 5 };
  await network.send("Network.enable");
  await network.send("Network.emulateNetworkConditions", slow);
  await dialog.getByLabel("Keep for").fill("");
  await enter(button("Upload", dialog));
  await page.locator(".toast", { hasText: "Uploading big.bin" }).locator('progress[value^="0."]').waitFor();
  await expectText("Artifact big.bin stored");
  assert.equal((await api("GET", "/v1/artifacts")).artifacts[0].size, size);
}

/** @param {Tools} t */
export async function are_listed_linked_from_jobs_downloaded_and_deleted({ page, api, visit, expectText, runAction }) {
  /**
   * Starts a download and returns the file's name and content.
   * @param {() => Promise<void>} start
   */
  const download = async (start) => {
    const [file] = await Promise.all([page.waitForEvent("download"), start()]);
    return [file.suggestedFilename(), readFileSync(await file.path(), "utf8")];
  };
  const row = (/** @type {string} */ name) => page.getByRole("row", { name });
  await visit("artifacts");
  await expectText("No artifacts yet");
  const digest = await uploadArtifact(api, "lower.txt", "hello");
  const job = await api("POST", "/v1/jobs", {
    type: "exec",
    payload: {
      argv: ["sh", "-c", "tr a-z A-Z <in.txt >upper.txt"],
      inputs: { "in.txt": digest },
      artifacts: ["upper.txt"],
    },
  });
  await row("upper.txt").waitFor();
  await expectText("10 B of 4.0 GiB used");
  const link = row("lower.txt").getByRole("link", { name: "Download" });
  assert.deepEqual(await download(() => link.press("Enter")), ["lower.txt", "hello"]);

  await visit(`jobs/${job.id}`);
  await page.locator(".card", { hasText: "Output artifacts" }).getByRole("link", { name: "upper.txt" }).click();
  await page.getByRole("heading", { name: "upper.txt" }).waitFor();
  assert.deepEqual(await download(() => runAction("Download")), ["upper.txt", "HELLO"]);

  await page.goBack();
  await page.locator(".card", { hasText: "Input artifacts" }).getByRole("link", { name: "in.txt" }).click();
  await page.getByRole("heading", { name: "lower.txt" }).waitFor();
  await runAction("Delete", {});
  await row("upper.txt").waitFor();
  await row("lower.txt").waitFor({ state: "detached" });
  await expectText("5 B of 4.0 GiB used");
}
