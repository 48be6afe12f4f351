// What changes in the cluster, by one stream for all tabs of the browser.
//
// Tabs compete for a lock. Who has it opens the stream, and tells the others by a channel what comes; when its tab is
// closed the next one gets the lock. Without locks (plain HTTP from another machine) each tab has a stream of its own.

import { computed, effect, signal } from "./ui.js";
import { namespace, unauthorizedCount, queryString } from "./api.js";
import { session } from "./session.js";

/**
 * An item of GET /v1/changes. all means that anything may have changed, because the stream has reconnected.
 * @typedef {Omit<import("./api_gen.js").Api<"Changes">, "index"> & {index?: number, all?: boolean}} Changes
 */

/** Whether the stream is there, and when this tab has last heard of it (milliseconds). */
export const connectionStatus = signal({ connected: false, at: Date.now() });

/** Which node leads, "" for none, null as long as that isn't known. */
export const leader = signal(/** @type {string | null} */ (null));

/** @type {Set<(c: Changes) => void>} */
const listeners = new Set();

/**
 * Calls f with what has changed, about once a second while something does. Returns what ends that.
 * @param {(c: Changes) => void} f
 */
export function onChanges(f) {
  listeners.add(f);
  return () => void listeners.delete(f);
}

/**
 * Whether changes are about one of the subjects: "schedule" for all of a kind, "job:42" for one.
 * @param {Changes} c
 * @param {string[]} subjects
 */
export function affectsSubjects(c, subjects) {
  return (
    !!c.all ||
    subjects.some((subject) => {
      const colon = subject.indexOf(":");
      const kind = colon < 0 ? subject : subject.slice(0, colon);
      const names = c.changed[kind];
      return !!names && (colon < 0 || c.partial?.includes(kind) || names.includes(subject.slice(colon + 1)));
    })
  );
}

/** @typedef {{changes?: Changes, connected?: boolean, hello?: boolean}} Message */

/** @param {Message} m */
function handleMessage(m) {
  if (m.connected !== undefined)
    connectionStatus.value = { connected: m.connected, at: m.connected ? Date.now() : connectionStatus.value.at };
  const c = m.changes;
  if (!c) return;
  connectionStatus.value = { connected: true, at: Date.now() };
  const elected = !c.all && leader.value !== null && leader.value !== c.leader;
  if (!c.all) leader.value = c.leader;
  for (const f of listeners) f(c);
  if (elected) refreshAll(); // what failed for want of a leader
}

/** Everything may have changed. */
const everythingChanged = { at: "", leader: "", events: {}, changed: {}, all: true };

/** Has everything on the screen read again, without waiting for the stream. */
export const refreshAll = () => listeners.forEach((f) => f(everythingChanged));

/** How long there may be nothing before the stream counts as broken: the node says something every five seconds. */
const idleTimeout = 12_000;

/**
 * Keeps a stream open, and tells what comes, until the signal ends it.
 * @param {string} where
 * @param {(m: Message) => void} tell
 * @param {AbortSignal} end
 */
function openChangeStream(where, tell, end) {
  /** @type {EventSource} */
  let source;
  /** @type {ReturnType<typeof setTimeout>} */
  let timer;
  let wait = 500;
  const connect = () => {
    if (end.aborted) return;
    source = new EventSource("v1/changes" + queryString({ namespace: where }));
    const alive = () => {
      clearTimeout(timer);
      timer = setTimeout(again, idleTimeout);
    };
    alive();
    source.onopen = () => {
      wait = 500;
      tell({ connected: true });
      tell({ changes: everythingChanged });
    };
    source.addEventListener("changes", (e) => {
      alive();
      tell({ changes: JSON.parse(/** @type {MessageEvent} */ (e).data) });
    });
    source.onerror = () => {
      // The node has answered, and refused: the token may have been revoked.
      if (source.readyState === EventSource.CLOSED) unauthorizedCount.value++;
      again();
    };
  };
  const again = () => {
    source.close();
    tell({ connected: false });
    clearTimeout(timer);
    // Not all browsers come back to a node at the same moment.
    timer = setTimeout(connect, wait * (0.5 + Math.random()));
    wait = Math.min(wait * 2, 10_000);
  };
  end.addEventListener("abort", () => {
    clearTimeout(timer);
    source.close();
  });
  connect();
}

/**
 * Follows the changes of a namespace together with the other tabs.
 * @param {string} where
 * @param {AbortSignal} end
 */
function shareStreamAcrossTabs(where, end) {
  if (!navigator.locks) return openChangeStream(where, handleMessage, end);
  const channel = new BroadcastChannel("orrery.feed." + where);
  let connected = false;
  let leads = false;
  /** @param {Message} m */
  const tell = (m) => {
    connected = m.connected ?? connected;
    channel.postMessage(m);
    handleMessage(m);
  };
  channel.onmessage = (e) => {
    if (!e.data.hello) handleMessage(e.data);
    else if (leads) channel.postMessage({ connected });
  };
  channel.postMessage({ hello: true });
  end.addEventListener("abort", () => channel.close());
  navigator.locks
    .request("orrery.feed." + where, { signal: end }, () => {
      leads = true;
      openChangeStream(where, tell, end);
      return new Promise((done) => end.addEventListener("abort", done));
    })
    .catch(() => {}); // ended before it was this tab's turn
}

/** Follows the changes of the namespace that is shown, while somebody is signed in. */
export function startChangeStream() {
  const signedIn = computed(() => session.value?.signed_in);
  effect(() => {
    if (!signedIn.value) return;
    const end = new AbortController();
    shareStreamAcrossTabs(namespace.value, end.signal);
    return () => end.abort();
  });
}
