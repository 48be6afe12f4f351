// Shows the stored and live output of a job. The output is either JSON or raw bytes.

import { html } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { renderAnsi } from "../lib/ansi.js";
import { path, request } from "../lib/api.js";
import { Icon } from "../lib/icons.js";
import { Card } from "../lib/components.js";
import { formatBytes } from "../lib/format.js";

/** @import { Api } from "../lib/api_gen.js" */

const maxLines = 2000;

/** @param {import("./job-stream.js").Chunk} part */
function chunkText(part) {
  if (part.missing) return "[…]\n";
  if (!part.data_bytes) return JSON.stringify(part.data) + "\n";
  const raw = atob(part.data_bytes);
  return new TextDecoder().decode(Uint8Array.from(raw, (c) => c.charCodeAt(0)));
}

/**
 * @param {object} props
 * @param {import("./job-stream.js").JobStream} props.feed
 * @param {Api<"Job">} props.job
 */
export function Output({ feed, job }) {
  const { output, isTruncated } = feed;
  if (!output.length) return null;
  const missing = output.reduce((bytes, chunk) => bytes + (chunk.missing ? chunk.size : 0), 0);
  const lines = output.map(chunkText).join("").replace(/\n$/, "").split("\n");
  const raw = {
    label: "Output",
    cli: ["job", "watch", job.id, "--raw"],
    call: request("GET", path("/v1/jobs/{id}/stream", job.id), { headers: { Accept: "application/octet-stream" } }),
  };
  return html`<${Card}
    title="Output"
    actions=${html`<button
      type="button"
      class="plain"
      aria-label="Show CLI commands for the output"
      onClick=${() => showCommands([raw])}
    >
      <${Icon} name="terminal" />
    </button>`}
  >
    ${missing > 0 && html`<p class="gap">${formatBytes(missing)} of output is no longer available</p>`}
    ${(isTruncated || lines.length > maxLines) && html`<p class="gap">Only the end of the output is shown</p>`}
    <pre class="log wrap" tabindex="0" aria-label="Output">${lines.slice(-maxLines).flatMap((l) => [renderAnsi(l), "\n"])}</pre>
  </>`;
}
