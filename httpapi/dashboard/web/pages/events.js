// The events page: a live feed of cluster events, newest first.

import { html, useEffect, useRef, useState } from "../lib/ui.js";
import { get, namespace } from "../lib/api.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { onChanges } from "../lib/changes.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { ErrorMessage, PageHeader } from "../lib/components.js";
import { isGenerated } from "./run-start.js";
import { table } from "../lib/table.js";
import { TextWithTimes, Time } from "../lib/format.js";
import { toast, toastError } from "../lib/toast.js";
import { jobTitle } from "../lib/job-title.js";

/** @import { Api } from "../lib/api_gen.js" */

/** The maximum number of events kept on the page. */
const maxEvents = 2000;

/** The number of events loaded per request. */
const pageSize = 500;

/**
 * The approximate number of events to load per second when the cluster is busy and there is no
 * filter. Events beyond this rate are skipped, because the user could not read them all and
 * fetching them would add load to the node.
 */
const maxEventsPerSecond = 200;

/** @param {string} type */
function eventColor(type) {
  if (/failed|lost|timed_out|offline/.test(type)) return "bad";
  if (/completed|ended|connected/.test(type)) return "good";
  if (/paused|cancel|cordon|deleted|expired/.test(type)) return "waiting";
  return "";
}

/**
 * Returns the URL of the page for an event's subject.
 * @param {Api<"Event">} e
 * @returns {string | undefined}
 */
function eventLink({ subject, job, run }) {
  const pages = {
    job: "jobs",
    run: "runs",
    batch: "batches",
    queue: "queues",
    schedule: "schedules",
    agent: "agents",
    workflow: "workflows",
    limit: "limits",
    twin: "agents",
  };

  const page = pages[/** @type {keyof typeof pages} */ (subject.kind)];
  if (subject.kind === "workflow" && isGenerated(subject.name ?? "")) return link("rollouts");
  if (page) return link([page, subject.id ?? subject.name ?? ""]);
  if (run) return link(["runs", run]);
  return job ? link(["jobs", job]) : undefined;
}

/**
 * Returns the contents of an event's Detail cell. For a custom event, that is its data.
 * @param {Api<"Event">} e
 */
function eventDetail(e) {
  if (e.data !== undefined) {
    const data = JSON.stringify(e.data);
    return html`<span title=${data}>${data.slice(0, 200)}</span>`;
  }
  return html`<span title=${e.detail}>${e.detail ? html`<${TextWithTimes} text=${e.detail} />` : e.agent}</span>`;
}

/** @param {Api<"Subject">} subject */
const subjectName = ({ kind, name = "", id }) =>
  isGenerated(name) ? `rollout ${id ?? ""}` : name || `${kind} ${id ?? ""}`;

/**
 * Loads the events that match a filter, and keeps them current unless the feed is paused.
 * @param {string} filter
 * @param {boolean} paused
 */
function useEvents(filter, paused) {
  const [events, setEvents] = useState(/** @type {Api<"Event">[] | null} */ (null));
  const [error, setError] = useState(/** @type {unknown} */ (null));
  // The page starts reading events this many entries before the end of the Raft log.
  const [lookback, setLookback] = useState(200);

  useEffect(() => {
    if (paused) return;

    const controller = new AbortController();
    const { signal } = controller;
    let after = "";
    let busy = false;
    let readAgain = false;
    let gap = false;
    const newestIndex = async () => Number((await get("/v1/changes", {}, signal)).index);

    const read = async () => {
      readAgain = busy;
      if (busy || signal.aborted) return;

      busy = true;
      try {
        const isFirstRead = !after;
        if (isFirstRead) after = `${Math.max(0, (await newestIndex()) - lookback)}.0`;

        for (let page = 1; ; page++) {
          const query = { ...toQuery(filter), namespace: namespace.value, after, limit: pageSize };
          const response = await get("/v1/events", query, signal);
          const fresh = response.events.toReversed();

          // The Raft log is shared by all namespaces, so its latest entries may contain few events
          // that match this namespace and filter. If so, start again from farther back.
          const foundFew = isFirstRead && page === 1 && fresh.length < 100;
          if (foundFew && lookback < maxEvents) return setLookback(maxEvents);

          // Catch up faster if the page is far behind. The page keeps only maxEvents events. So
          // each time this loop has loaded that many, discard them and skip half of the remaining
          // Raft log entries.
          const skips = fresh.length === pageSize && page % (maxEvents / pageSize) === 0;
          after = response.resume_after || after;
          if (skips) after = `${Math.ceil((parseInt(after) + (await newestIndex())) / 2)}.0`;

          if (gap && fresh.length) {
            setEvents([]);
            gap = false;
          }
          setEvents((old) => (skips ? [] : [...fresh, ...(old ?? [])].slice(0, maxEvents)));
          if (!response.next_cursor) break;
        }
        setError(null);
      } catch (err) {
        // The feed starts later than the cursor, for example because the cluster was just restored.
        const isTrimmed = /** @type {import("../lib/api.js").Problem} */ (err).code === "events_trimmed";
        if (isTrimmed && after !== "oldest") {
          after = "oldest";
          readAgain = true;
          gap = true;
        } else if (!signal.aborted) {
          setError(err);
        }
      }

      busy = false;
      if (readAgain) void read();
    };

    setEvents(null);
    void read();

    const unsubscribe = onChanges(({ all, events, index = 0 }) => {
      const happened = Object.values(events).reduce((sum, n) => sum + n, 0);
      const behind = index - parseInt(after);
      const isFlooded = !filter && happened > 2 * maxEventsPerSecond && behind > 1;
      if (isFlooded && !busy) {
        after = `${index - Math.ceil((behind * maxEventsPerSecond) / happened)}.0`;
        gap = true;
      }
      if (all || happened) void read();
    });

    return () => {
      controller.abort();
      unsubscribe();
    };
  }, [filter, paused, lookback, namespace.value]);

  return { events, error };
}

/**
 * Orders an event ID relative to another one. An ID is a log index and a position in that entry.
 * @param {string} a
 * @param {string} b
 */
const isBefore = (a, b) => a.localeCompare(b, "en", { numeric: true }) < 0;

/** The numbers of Raft log entries that one search for older events reads, until it has found enough. */
const olderSpans = [200, 2000, 20_000];

/**
 * Returns matching events from before an event ID, newest first. `from` is where the next search ends, or "" if the
 * feed has no older events.
 * @param {string} filter
 * @param {string} before
 */
async function readOlder(filter, before) {
  /** @type {Api<"Event">[]} */
  const events = [];
  const read = (/** @type {string} */ after) =>
    get("/v1/events", { ...toQuery(filter), namespace: namespace.value, after, limit: pageSize });

  for (const span of olderSpans) {
    const start = Math.max(0, parseInt(before) - span);
    let isOldest = start === 0;
    let page = await read(isOldest ? "oldest" : `${start}.0`).catch((err) => {
      if (err.code !== "events_trimmed") throw err;
      isOldest = true;
      return read("oldest");
    });

    /** @type {Api<"Event">[]} */
    const found = [];
    for (; ; page = await read(page.resume_after)) {
      found.push(...page.events.filter((e) => isBefore(e.id, before)));
      if (!page.next_cursor || !isBefore(page.resume_after, before)) break;
    }
    events.push(...found.slice(-maxEvents).reverse());

    if (found.length > maxEvents) return { events, from: events.at(-1)?.id ?? "" };
    if (isOldest) return { events, from: "" };
    before = `${start}.1`; // the page started after the event start.0
    if (events.length >= 100) break;
  }
  return { events, from: before };
}

/**
 * Keeps the events that the user has loaded below the paused feed.
 * @param {string} filter
 * @param {boolean} paused
 * @param {Api<"Event">[] | null} feed
 */
function useOlderEvents(filter, paused, feed) {
  const none = { events: /** @type {Api<"Event">[]} */ ([]), from: /** @type {string | null} */ (null), busy: false };
  const [older, setOlder] = useState(none);
  const generation = useRef(0);
  useEffect(() => {
    if (paused) return;
    generation.current++;
    setOlder(none);
  }, [paused]);

  const load = async () => {
    if (older.busy || older.from === "" || !feed) return;
    const mine = generation.current;
    setOlder({ ...older, busy: true });
    try {
      const before = older.from ?? feed.at(-1)?.id ?? `${(await get("/v1/changes")).index}.0`;
      const { events, from } = await readOlder(filter, before);
      if (mine !== generation.current) return;
      setOlder({ events: [...older.events, ...events], from, busy: false });
      if (!events.length && from)
        toast({ text: "No older events found yet. Load older again to search farther back." });
    } catch (err) {
      if (mine === generation.current) setOlder(older);
      toastError(err, "Load older");
    }
  };
  return { ...older, load };
}

/** @param {{query: Record<string, string>}} props */
export default function Events({ query }) {
  const filter = query["filter"] ?? "";
  const [paused, setPaused] = useState(false);
  useEffect(() => setPaused(false), [filter]); // the paused rows would not match the new filter
  const { events, error } = useEvents(filter, paused);
  const older = useOlderEvents(filter, paused, events);
  const loadOlder = () => {
    setPaused(true); // new events would push rows out of the feed, and leave a gap above the older ones
    void older.load();
  };

  return html`<${PageHeader} title="Events" />
    <div class="bar">
      <${Filter}
        path="/v1/events"
        value=${filter}
        placeholder="types=job.failed kind=agent …"
        onChange=${(/** @type {string} */ t) => setQuery({ filter: t })}
      />
      <button type="button" aria-pressed=${paused} onClick=${() => setPaused(!paused)}>Pause</button>
      <button
        type="button"
        aria-disabled=${older.busy || older.from === "" || !events}
        onClick=${() => events && loadOlder()}
      >
        ${older.from === "" ? "No older events" : "Load older"}
      </button>
    </div>
    ${error && html`<${ErrorMessage} error=${error} />`}
    ${table({
      label: "Events",
      rows: [...(events ?? []), ...older.events],
      rowKey: (e) => e.id,
      onOpen: (e) => {
        const to = eventLink(e);
        if (to) navigate(to);
      },
      empty: events ? "No recent events match." : "Loading…",
      columns: [
        { title: "Time", width: "6.5rem", cell: (e) => html`<${Time} at=${e.time} />` },
        {
          title: "Event",
          width: "clamp(10rem, 20vw, 13.5rem)",
          cell: (e) => html`<span class=${"state " + eventColor(e.type)}>${e.type}</span>`,
        },
        {
          title: "Subject",
          width: "1fr",
          cell: (e) => html`<a href=${eventLink(e)}>${subjectName(e.subject)}</a>`,
        },
        {
          title: "Job type",
          width: "1fr",
          wide: true,
          cell: (e) => e.job_type && jobTitle({ ...e, type: e.job_type }),
        },
        {
          title: "Detail",
          width: "2fr",
          wide: true,
          cell: eventDetail,
        },
      ],
    })}`;
}
