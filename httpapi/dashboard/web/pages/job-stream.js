// Streams a job's log lines and output. Only the most recent lines and output chunks are kept, so
// the page can stay open indefinitely without running out of memory.

import { useEffect, useRef, useState } from "../lib/ui.js";
import { get, path } from "../lib/api.js";
import { followNdjson } from "../lib/ndjson.js";
import { toastError } from "../lib/toast.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * @typedef {Api<"LogLine">} Line
 *
 * @typedef {object} Part  A message of GET /v1/jobs/{id}/stream. The OpenAPI document has no schema for it.
 * @property {string} [id]
 * @property {number} attempt
 * @property {Line} [line]
 * @property {unknown} [data]
 * @property {string} [data_bytes]
 * @property {number} [missing]
 * @property {number} [discard]
 *
 * @typedef {Part & {size: number}} Chunk  JSON, base64-encoded bytes or a gap, with its size in the output.
 *
 * @typedef {object} JobStream
 * @property {Line[][]} groups  The log lines, in groups that never change once they are full.
 * @property {Chunk[]} output  The most recent chunks of the output.
 * @property {boolean} isTruncated  Whether earlier chunks were dropped to save memory.
 * @property {{attempt: number, offset: number}} position  The stream's position in the output.
 * @property {boolean} loading
 * @property {Error | undefined} error
 */

/**
 * Limits on the buffered log and output:
 *   - groupSize is the number of log lines in each group.
 *   - maxGroups is the number of groups to keep.
 *   - maxOutputChunks and maxOutputBytes limit the output to keep.
 *   - initialLines is the number of log lines to load at first.
 */
const groupSize = 100;
const maxGroups = 100;
const maxOutputChunks = 2000;
const maxOutputBytes = 2 << 20;
const initialLines = 2000;

/** @type {JobStream} */
const emptyStream = {
  groups: [],
  output: [],
  isTruncated: false,
  position: { attempt: 0, offset: 0 },
  loading: true,
  error: undefined,
};

/**
 * @param {Line[][]} groups
 * @param {Line[]} lines
 */
function appendLines(groups, lines) {
  const next = [...groups];
  const last = next.at(-1);
  let from = 0;
  if (last && last.length < groupSize) {
    from = groupSize - last.length;
    next[next.length - 1] = [...last, ...lines.slice(0, from)];
  }
  for (; from < lines.length; from += groupSize) next.push(lines.slice(from, from + groupSize));
  return next.slice(-maxGroups);
}

/**
 * Removes the last bytes of the output, which a retry has replaced.
 * @param {Chunk[]} output
 * @param {number} bytes
 */
function discard(output, bytes) {
  for (let last; bytes > 0 && (last = output.pop()); bytes -= last.size) {
    if (last.missing && last.size > bytes) output.push({ ...last, size: last.size - bytes });
  }
}

/**
 * Returns the latest chunks that fit within the limits.
 * @param {Chunk[]} output
 */
function latestChunks(output) {
  let bytes = 0;
  const lastExcess = output.findLastIndex((chunk) => (bytes += chunk.missing ? 0 : chunk.size) > maxOutputBytes);
  return output.slice(lastExcess + 1).slice(-maxOutputChunks);
}

/**
 * @param {JobStream} state
 * @param {Part[]} parts
 * @returns {JobStream}
 */
export function applyStreamParts(state, parts) {
  const lines = parts.flatMap((p) => (p.line ? { ...p.line, attempt: p.attempt } : []));
  const output = [...state.output];
  let { position } = state;
  for (const p of parts) {
    // A part's ID begins with "attempt.logSeq.outputOffset".
    const [attempt = position.attempt, , offset = position.offset] = p.id?.split(".").map((n) => parseInt(n)) ?? [];
    const size = p.missing ?? offset - (attempt === position.attempt ? position.offset : 0);
    position = { attempt, offset };
    if (p.discard) discard(output, p.discard);
    if (p.data !== undefined || p.data_bytes || p.missing) output.push({ ...p, size });
  }

  const latest = latestChunks(output);
  return {
    groups: lines.length ? appendLines(state.groups, lines) : state.groups,
    output: latest,
    isTruncated: state.isTruncated || latest.length < output.length,
    position,
    loading: false,
    error: undefined,
  };
}

/**
 * Reports whether a finished job may have output. An attempt that the cluster ended has no output size.
 * @param {Api<"Job">} job
 */
const mayHaveOutput = (job) =>
  !job.trimmed &&
  job.attempts?.some((a) => a.output_size || a.output_kept || /^(lost|cancelled|timed_out)$/.test(a.outcome ?? ""));

/**
 * Loads the log of one attempt, or follows a job's log and output live.
 * @param {Api<"Job">} job
 * @param {number} attempt  The attempt to load, or 0 to follow the latest attempt and any later ones.
 * @param {{withOutput?: boolean}} [options]  withOutput also loads the output if the log needs no stream.
 * @returns {JobStream & {earlier: (() => void) | null}}  earlier loads the lines before the first loaded line. It is
 *   null if there are none.
 */
export function useJobStream(job, attempt, { withOutput = false } = {}) {
  const { id, finished_at: finished } = job;
  const [state, set] = useState(emptyStream);
  // Retrying a finished job gives it a new log, so the stream must restart. life.current.n counts
  // these retries. The count is part of the key of the effect below, so each retry reruns the
  // effect.
  const life = useRef({ finished, n: 0 });
  const again = life.current.finished && life.current.finished !== finished;
  life.current = { finished, n: life.current.n + (again ? 1 : 0) };
  const key = `${id} ${attempt} ${life.current.n}`;
  useEffect(() => {
    const end = new AbortController();
    set(emptyStream);
    const read = async () => {
      const log = await readTail(id, { attempt: attempt || null });
      if (end.signal.aborted) return;
      set((s) => ({ ...s, loading: false, groups: appendLines([], log.lines) }));
      const followsLog = !attempt && !finished;
      const needsOutput = withOutput && (!finished || mayHaveOutput(job));
      if (!followsLog && !needsOutput) return;
      const last = log.lines.at(-1);
      const seq = last?.attempt === log.attempt ? last.seq : 0;
      const latest = log.attempt ? `${log.attempt}.${seq}.0` : "";

      // By default, the stream starts where the output begins. That can be an earlier attempt, whose lines are loaded.
      const hasEarlierOutput = job.attempts?.some((a) => a.output_kept && a.number < log.attempt);
      const from = attempt || hasEarlierOutput ? "" : latest;
      const isNew = (/** @type {Part} */ p) =>
        !p.line || (followsLog && (p.attempt - log.attempt || p.line.seq - seq) > 0);
      await followNdjson(
        path("/v1/jobs/{id}/stream", id),
        { drop_if_slow: true },
        {
          from,
          signal: end.signal,
          onMessages: (/** @type {Part[]} */ parts) => set((s) => applyStreamParts(s, parts.filter(isNew))),
        },
      );
    };
    read().catch((error) => end.signal.aborted || set((s) => ({ ...s, loading: false, error })));
    return () => end.abort();
  }, [key]);
  const query = earlierLinesQuery(job, state.groups[0]?.[0]);
  const earlier = async () => {
    if (!query) return;
    const log = await readTail(id, query);
    // The lines may have been requested twice, or the user may have chosen another attempt.
    const isNext = (/** @type {JobStream} */ s) => s.groups[0]?.[0] === state.groups[0]?.[0];
    set((s) => (isNext(s) ? { ...s, groups: [...appendLines([], log.lines), ...s.groups] } : s));
  };
  return { ...state, earlier: query ? () => void earlier().catch((err) => toastError(err, "Log")) : null };
}

/**
 * Returns the query for the lines that precede a line, or undefined if there are none.
 * @param {Api<"Job">} job
 * @param {Line | undefined} line
 */
function earlierLinesQuery(job, line) {
  if (!line) return undefined;
  if (line.seq > 1 + (line.dropped_lines ?? 0)) return { attempt: line.attempt, before: line.seq };
  const previous = job.steps && job.attempts?.findLast((a) => a.has_log && a.number < line.attempt);
  return previous && { attempt: previous.number };
}

/**
 * Loads the last lines of a log. If the lines are long, they may not fit in one response, so this
 * function may send several requests.
 * @param {number} id
 * @param {{attempt: number | null, before?: number}} query
 */
async function readTail(id, query) {
  const logs = path("/v1/jobs/{id}/logs", id);
  const log = await get(logs, { ...query, tail: initialLines, limit: initialLines });
  const lines = [...log.lines];
  for (let cursor = log.next_cursor; cursor && lines.length < initialLines;) {
    const page = await get(logs, { ...query, cursor, limit: initialLines - lines.length });
    lines.push(...page.lines);
    cursor = page.next_cursor;
  }
  return { ...log, lines };
}
