// The job log viewer, with live updates, ANSI colors, search, line wrapping and download.

import { cx, html, loadPreference, savePreference, useEffect, useMemo, useRef, useState } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { renderAnsi, stripAnsi } from "../lib/ansi.js";
import { get, path, request } from "../lib/api.js";
import { Icon } from "../lib/icons.js";
import { useCommands } from "../lib/shortcuts.js";
import { Card, ErrorMessage, Loading } from "../lib/components.js";
import { toastError } from "../lib/toast.js";
import { formatCount, formatNumber } from "../lib/format.js";

/** @import { FieldEvent } from "../lib/ui.js" */
/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {import("./job-stream.js").Line} Line */

/** A search loads earlier lines until it has this many, which is less than a live log keeps. */
const maxSearchedLines = 8000;

/**
 * Maps each log level to a color class.
 * @type {Record<string, string>}
 */
const levelColors = {
  error: "bad",
  stderr: "bad",
  fatal: "bad",
  warn: "waiting",
  warning: "waiting",
  debug: "dim",
  trace: "dim",
};

/** @param {string} at  The time that the agent reported, which can be out of range. */
const formatLogTime = (at) =>
  isNaN(Date.parse(at))
    ? "--:--:--.---"
    : new Date(at).toLocaleTimeString(undefined, { hour12: false }) + "." + at.slice(20, 23).padEnd(3, "0");

/**
 * @param {Line[]} lines
 * @param {string} find
 * @param {number} before  The attempt number of the line that precedes these lines.
 * @param {boolean} marksAttempts
 */
const renderLines = (lines, find, before, marksAttempts) =>
  html`<div class="lines">
    ${lines.map((l, i) => {
      const opens = marksAttempts && l.attempt !== (lines[i - 1]?.attempt ?? before);
      if (find && !stripAnsi(l.text).toLowerCase().includes(find)) return null;
      return html`${opens && html`<p class="gap">Attempt ${l.attempt}</p>`}
        ${l.dropped_lines && html`<p class="gap">${formatCount(l.dropped_lines, "line")} dropped</p>`}
        <p class=${cx("line", levelColors[l.level])}>
          <time title=${l.time}>${formatLogTime(l.time)}</time><span>${renderAnsi(l.text, find)}</span>
        </p>`;
    })}
  </div>`;

/**
 * Downloads a job's stored log as a text file.
 * @param {Api<"Job">} job
 * @param {number} attempt  The attempt number, or 0 for all attempts.
 */
async function downloadLog(job, attempt) {
  const texts = [];
  for (const a of attempt ? [attempt] : (job.attempts ?? []).map((x) => x.number)) {
    for (let cursor = null; ;) {
      /** @type {Api<"JobLog">} */
      const log = await get(path("/v1/jobs/{id}/logs", job.id), { attempt: a, cursor, limit: 10_000 });
      texts.push(...log.lines.map((l) => `${l.time} ${l.level.padEnd(6)} ${stripAnsi(l.text)}\n`));
      if (!log.next_cursor) break;
      cursor = log.next_cursor;
    }
  }
  const a = document.createElement("a");
  a.href = URL.createObjectURL(new Blob(texts, { type: "text/plain" }));
  a.download = `job-${job.id}.log`;
  a.click();
  setTimeout(() => URL.revokeObjectURL(a.href), 60_000);
}

/**
 * @param {object} props
 * @param {import("../lib/ui.js").Children} [props.title]
 * @param {Api<"Job">} props.job
 * @param {import("./job-stream.js").JobStream & {earlier: (() => void) | null}} props.feed
 * @param {number} props.attempt  The attempt to show, or 0 for the latest attempt and any later ones.
 * @param {(attempt: number) => void} props.onAttempt
 */
export function Log({ title = "Log", job, feed, attempt, onAttempt }) {
  const [search, setSearch] = useState("");
  const [wrap, setWrap] = useState(() => loadPreference("log.wrap", true));
  const [follows, setFollows] = useState(true);
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const field = useRef(/** @type {HTMLInputElement | null} */ (null));
  const find = search.toLowerCase();
  // Cache the rendered output for each group of lines. A full group never changes, so when new
  // lines arrive, only the last group must be rendered again.
  const drawn = useMemo(() => new WeakMap(), [find, !job.steps]);
  const { groups } = feed;
  const found = useMemo(
    () => (find ? groups.flat().filter((l) => stripAnsi(l.text).toLowerCase().includes(find)).length : 0),
    [groups, find],
  );
  const total = groups.reduce((n, g) => n + g.length, 0);
  useEffect(() => {
    if (follows && box.current) box.current.scrollTop = box.current.scrollHeight;
  }, [groups, follows, find, wrap]);
  const canLoadMore = !!find && !!feed.earlier && total < maxSearchedLines;
  useEffect(() => void (canLoadMore && feed.earlier?.()), [canLoadMore, groups[0]]);
  useCommands([{ label: "Search log", keys: "s", run: () => field.current?.focus() }]);

  const onScroll = () => {
    const b = box.current;
    if (b) setFollows(b.scrollHeight - b.scrollTop - b.clientHeight < 30);
  };
  // The attempts of a job with durable steps form one log.
  const attempts = job.steps ? [] : (job.attempts ?? []).toReversed();
  const tools = html`<div class="actions">
    ${
      attempts.length > 1 &&
      html`<select aria-label="Attempt" onChange=${(/** @type {FieldEvent} */ e) => onAttempt(Number(e.target.value))}>
        ${attempts.map(
          (a, i) =>
            html`<option value=${i ? a.number : 0} selected=${attempt === (i ? a.number : 0)}>
              Attempt ${a.number}
            </option>`,
        )}
      </select>`
    }
    <input
      ref=${field}
      type="search"
      class="log-search"
      aria-label="Search log"
      placeholder="Search"
      value=${search}
      onInput=${(/** @type {FieldEvent} */ e) => setSearch(e.target.value)}
    />
    ${find && html`<small role="status">${formatCount(found, "line")}${feed.earlier && ` in the last ${formatNumber(total)}`}</small>`}
    <button
      type="button"
      aria-pressed=${wrap}
      onClick=${() => {
        savePreference("log.wrap", !wrap);
        setWrap(!wrap);
      }}
    >
      Wrap
    </button>
    <button type="button" aria-pressed=${follows} onClick=${() => setFollows(!follows)}>Follow</button>
    <button
      type="button"
      class="plain"
      aria-label="Download"
      title="Download"
      onClick=${() => downloadLog(job, attempt).catch((e) => toastError(e, "Download"))}
    >
      <${Icon} name="download" />
    </button>
    <button
      type="button"
      class="plain"
      aria-label="Show CLI commands for the log"
      title="Show CLI commands"
      onClick=${() =>
        showCommands([
          {
            label: "Log",
            cli: ["job", "logs", job.id, "--follow"],
            call: request("GET", path("/v1/jobs/{id}/logs", job.id), {
              query: { follow: true },
              headers: { Accept: "text/plain" },
            }),
          },
        ])}
    >
      <${Icon} name="terminal" />
    </button>
  </div>`;
  return html`<${Card} title=${title} class="log-card" actions=${total > 0 && tools}>
    ${feed.error && html`<${ErrorMessage} error=${feed.error} />`}
    ${feed.loading && html`<${Loading} />`}
    ${
      !feed.loading &&
      !feed.error &&
      total === 0 &&
      html`<p class="empty">
        ${job.finished_at ? "No log output." : "No log output yet. New lines will appear here."}
      </p>`
    }
    ${
      total > 0 &&
      html`<div
        class=${cx("log", wrap && "wrap")}
        role="log"
        aria-live="off"
        aria-label="Log"
        tabindex="0"
        ref=${box}
        onScroll=${onScroll}
      >
        ${feed.earlier && html`<button type="button" onClick=${feed.earlier}>Load earlier lines</button>`}
        ${groups.map((g, i) => {
          if (!drawn.has(g))
            drawn.set(g, renderLines(g, find, groups[i - 1]?.at(-1)?.attempt ?? g[0]?.attempt ?? 0, !job.steps));
          return drawn.get(g);
        })}
      </div>`
    }
  </>`;
}
