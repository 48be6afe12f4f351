// Receives change notifications from the cluster. Browser tabs that show the same namespace share
// one stream.
//
// The tabs compete for a Web Lock. The tab that holds the lock opens the stream and forwards each
// message to the other tabs over a BroadcastChannel. When the tab with the lock closes, another tab
// acquires the lock.
//
// If the page was loaded from a remote host over plain HTTP, the browser does not provide Web
// Locks. Each tab then opens its own stream.

import { computed, effect, signal } from "./ui.js";
import { namespace, unauthorizedCount, queryString } from "./api.js";
import { session } from "./session.js";

/** @import { Api } from "./api_gen.js" */

/**
 * A message from GET /v1/changes. If the `all` field is true, any data may have changed. For
 * example, the dashboard sets `all` after the stream reconnects. It also sets `polled` if the
 * message comes from a timer.
 * @typedef {Omit<Api<"ChangeSummary">, "index"> & {index?: number, all?: boolean, polled?: boolean}} Changes
 */

/**
 * The status of the change stream. `connected` is true while the stream is open. `at` is when this
 * tab last received a message from the stream, as Unix time in milliseconds.
 */
export const connectionStatus = signal({ connected: false, at: Date.now() });

/**
 * The leader's node ID. It is "" if there is no leader, and null until the first message arrives.
 */
export const leader = signal(/** @type {string | null} */ (null));

/** @type {Set<(c: Changes) => void>} */
const listeners = new Set();

/**
 * Calls f() for each change notification. A busy cluster sends about one notification per second.
 * Returns a function that unsubscribes.
 * @param {(c: Changes) => void} f
 */
export function onChanges(f) {
  listeners.add(f);
  return () => void listeners.delete(f);
}

/**
 * Reports whether the changes affect any of the subjects. A subject is a kind, such as "schedule",
 * or a single resource, such as "job:42".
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
  if (elected) refreshAll(); // retry the requests that failed while there was no leader
}

/** A notification that makes every listener reload. */
const everythingChanged = { at: "", leader: "", events: {}, changed: {}, all: true };

/** Reloads all data on screen without waiting for a change notification. */
export const refreshAll = () => listeners.forEach((f) => f(everythingChanged));

/**
 * If no message arrives for this many milliseconds, the dashboard reconnects the stream. A healthy
 * node sends a message at least every five seconds.
 */
const idleTimeout = 12_000;

/**
 * Keeps a change stream open for a namespace, and passes each message to emit(). If the connection
 * fails, this function reconnects with backoff. Abort the `end` signal to close the stream
 * permanently.
 * @param {string} where
 * @param {(m: Message) => void} emit
 * @param {AbortSignal} end
 */
function openChangeStream(where, emit, end) {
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
      emit({ connected: true });
      emit({ changes: everythingChanged });
    };
    source.addEventListener("changes", (e) => {
      alive();
      emit({ changes: JSON.parse(/** @type {MessageEvent} */ (e).data) });
    });
    source.onerror = () => {
      // If the EventSource is CLOSED, the node rejected the request, possibly because the token was
      // revoked. Incrementing unauthorizedCount makes the dashboard reload the session.
      if (source.readyState === EventSource.CLOSED) unauthorizedCount.value++;
      again();
    };
  };
  const again = () => {
    source.close();
    emit({ connected: false });
    clearTimeout(timer);
    // Add jitter, so that browsers do not all reconnect at the same time.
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
 * Subscribes to a namespace's changes, sharing one stream with the other tabs.
 * @param {string} where
 * @param {AbortSignal} end
 */
function shareStreamAcrossTabs(where, end) {
  if (!navigator.locks) return openChangeStream(where, handleMessage, end);
  const channel = new BroadcastChannel("orrery.feed." + where);
  let connected = false;
  let leads = false;
  /** @param {Message} m */
  const emit = (m) => {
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
      openChangeStream(where, emit, end);
      return new Promise((done) => end.addEventListener("abort", done));
    })
    .catch(() => {}); // aborting a pending lock request rejects the promise, which is harmless
}

/** How often pages reload for a user who may not open the change stream, in milliseconds. */
const pollInterval = 5000;

/**
 * Subscribes to the changes in the selected namespace while the user is signed in. It polls instead
 * if the user may not open the stream.
 * @param {() => boolean} isPermitted
 */
export function startChangeStream(isPermitted) {
  const signedIn = computed(() => session.value?.signed_in);
  const permitted = computed(isPermitted);
  effect(() => {
    if (!signedIn.value) return;
    if (!permitted.value) {
      const poll = () => document.hidden || listeners.forEach((f) => f({ ...everythingChanged, polled: true }));
      const timer = setInterval(poll, pollInterval);
      return () => clearInterval(timer);
    }
    const end = new AbortController();
    shareStreamAcrossTabs(namespace.value, end.signal);
    return () => end.abort();
  });
}
