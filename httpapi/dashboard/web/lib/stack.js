// A stack trace in which the frames of Orrery's SDKs are folded.

import { html } from "./ui.js";
import { formatCount } from "./format.js";
import { foldStack } from "./stack-frames.js";

/** @param {{of: string}} props */
export function Stack({ of }) {
  const parts = foldStack(of.trimEnd()).map(({ text, foldedFrames }) =>
    foldedFrames
      ? html`<details>
          <summary>${formatCount(foldedFrames, "SDK frame")}</summary>
          <pre>${text}</pre>
        </details>`
      : html`<pre>${text}</pre>`,
  );
  return html`<div class="stack" role="group" aria-label="Stack trace" tabindex="0">${parts}</div>`;
}
