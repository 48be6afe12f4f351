// Streams of the API that are read line by line (NDJSON), and taken up again where they broke off.

import { getResponse } from "./api.js";
import { parseJson } from "./json.js";

/**
 * Reads a stream until it ends by itself or by the signal.
 * @param {string} path
 * @param {import("./api.js").ApiRequest["query"]} query
 * @param {{from?: string, signal: AbortSignal, hear: (parts: any[]) => void, lost?: (err: unknown) => void}} options
 *   from is the id after which it begins. hear gets what has come at once. lost hears why it broke off; it is tried again.
 */
export async function followNdjson(path, query, { from = "", signal, hear, lost }) {
  let last = from;
  for (let wait = 500; !signal.aborted; wait = Math.min(wait * 2, 10_000)) {
    try {
      const answer = await getResponse(path, query, {
        accept: "application/x-ndjson",
        signal,
        headers: last ? { "Last-Event-ID": last } : {},
      });
      const reader = /** @type {ReadableStream<Uint8Array>} */ (answer.body).getReader();
      const decoder = new TextDecoder();
      let rest = "";
      for (;;) {
        const { value, done } = await reader.read();
        if (done) break;
        const lines = (rest + decoder.decode(value, { stream: true })).split("\n");
        rest = lines.pop() ?? "";
        const parts = lines.filter(Boolean).map(parseJson);
        if (!parts.length) continue;
        wait = 500;
        last = parts.findLast((p) => p.id)?.id ?? last;
        hear(parts);
        if (parts.some((p) => p.end)) return;
      }
    } catch (err) {
      if (signal.aborted) return;
      lost?.(err);
      const { status } = /** @type {import("./api.js").Problem} */ (err);
      if (status >= 400 && status < 500 && status !== 429) return;
    }
    await new Promise((go) => setTimeout(go, wait * (0.5 + Math.random())));
  }
}
