// How everything stands: what needs a person, what gets done, what waits, who works.

import { html } from "../lib/ui.js";
import { Bars } from "../lib/chart.js";
import { Icon } from "../lib/icons.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { may } from "../lib/session.js";
import { Card, Head, Loaded, State } from "../lib/states.js";
import { compact, count, duration, moment, now, number, Time } from "../lib/units.js";
import { Live } from "./overview-live.js";
import { Try } from "./overview-try.js";

/** @type {Record<string, number>} */
const units = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The milliseconds of a duration of the API: "1m3.5s". @param {string | undefined} text */
const milliseconds = (text) =>
  [...(text ?? "").matchAll(/([\d.]+)(ms|s|m|h|d)/g)].reduce(
    (sum, [, n, unit]) => sum + Number(n) * (units[unit ?? ""] ?? 0),
    0,
  );

export default function Overview() {
  const stats = useResource("/v1/stats", { watch: ["job", "queue"], every: 20_000 });
  const overview = useResource("/v1/overview", { watch: ["job", "agent", "queue", "type", "run"], every: 20_000 });
  return html`<${Head} title="Overview">
      ${may("submit") && html`<a class="button primary" href=${link("jobs/new")}><${Icon} name="plus" />Submit a job</a>`}
    </>
    <${Loaded} of=${stats}>
      ${(/** @type {any} */ s) =>
        html`<${Loaded} of=${overview}>
          ${(/** @type {any} */ o) => html`<${View} stats=${s} overview=${o} />`}
        </>`}
    </>`;
}

/** @param {{stats: any, overview: any}} props */
function View({ stats, overview }) {
  const { minutes, agents, attention } = overview;
  const counts = stats.counts;
  const waiting = counts.pending ?? 0;
  const running = (counts.running ?? 0) + (counts.dispatched ?? 0);
  const last = minutes.at(-2).started ? minutes.at(-2) : minutes.at(-1);
  const none = !Object.keys(counts).length;
  return html`<${Try} empty=${none} />
    <div class="figures">
      <${Figure} name="Completed" note="in the last minute" href=${link("jobs", { filter: "state=completed" })} value=${compact(stats.completed_last_minute)} />
      <${Figure}
        name="Failed"
        note="in the last minute"
        href=${link("jobs", { filter: "state=failed,timed_out" })}
        value=${compact(stats.failed_last_minute)}
        look=${stats.failed_last_minute > 0 ? "bad" : ""}
      />
      <${Figure}
        name="Waiting"
        href=${link("jobs", { filter: "state=pending" })}
        value=${compact(waiting)}
        note=${stats.oldest_waiting_at ? html`for up to ${duration(now.value - Date.parse(stats.oldest_waiting_at))}` : "nothing waits"}
      />
      <${Figure}
        name="Running"
        href=${link("jobs", { filter: "state=dispatched,running" })}
        value=${compact(running)}
        note=${`of ${count(agents.slots, "slot")}`}
      />
      <${Figure} name="Time to start" value=${last.started ? duration(milliseconds(last.waited)) : "–"} note=${last.started ? `${duration(milliseconds(last.longest_wait))} at most` : "nothing started"} />
    </div>
    <div class="beside edits even">
      <${Card} title="Jobs per second"><${Live} /></>
      <${Attention} of=${attention} />
    </div>
    <div class="cards">
      <${Card} title="Jobs per minute">
        <${Bars}
          label="Jobs by the minute"
          rows=${minutes}
          show=${compact}
          series=${[
            { name: "completed", look: "good", of: (/** @type {any} */ m) => m.completed },
            { name: "failed", look: "bad", of: (/** @type {any} */ m) => m.failed },
          ]}
        />
      </>
      <${Card} title="Longest wait for an agent">
        <${Bars}
          label="Longest wait by the minute"
          rows=${minutes}
          show=${duration}
          series=${[{ name: "longest", look: "busy", of: (/** @type {any} */ m) => milliseconds(m.longest_wait) }]}
        />
      </>
    </div>
    <div class="beside even">
      <${Backlog} stats=${stats} />
      <${Failures} />
      <${Who} agents=${agents} />
      <${Nodes} />
    </div>`;
}

/** @param {{name: string, value: any, note?: any, href?: string, look?: string}} props */
const Figure = ({ name, value, note, href, look = "" }) =>
  html`<div class=${"card figure " + look}>
    <span>${href ? html`<a href=${href}>${name}</a>` : name}</span>
    <b>${value}</b>
    <small>${note}</small>
  </div>`;

/**
 * What is said of something that needs a person, and where it leads.
 * @param {any} a
 * @returns {[string, string]}
 */
function say(a) {
  const jobs = count(a.count, "job");
  const waits = a.count === 1 ? "waits" : "wait";
  switch (a.kind) {
    case "agents_away":
      return [`${count(a.count, "agent")} ${a.count === 1 ? "has" : "have"} vanished`, link("agents")];
    case "approvals":
      return [`${count(a.count, "run")} of ${a.workflow} ${waits} for approval`, link(["runs", a.run])];
    case "certificate":
      return [`The TLS certificate of this node is valid only until ${moment(a.until)}`, link("cluster")];
    case "dead_letters":
      return [`${jobs} ${a.count === 1 ? "has" : "have"} failed for good`, link("dead-letters")];
    case "no_agent":
      return [
        `${jobs} of type ${a.type} ${waits} in ${a.queue}, and no agent takes them`,
        link("jobs", { filter: `state=pending type=${a.type} queue=${a.queue}` }),
      ];
    case "queue_paused":
      return [`${jobs} ${waits} in ${a.queue}, which is paused`, link(["queues", a.queue])];
    case "type_paused":
      return [
        `${jobs} of type ${a.type} ${waits}, which is paused`,
        link("jobs", { filter: `state=pending type=${a.type}` }),
      ];
    default:
      return [`${a.kind.replaceAll("_", " ")}: ${number(a.count)}`, link("jobs")];
  }
}

/** @param {{of: any[]}} props */
function Attention({ of }) {
  return html`<${Card} title="Needs attention" actions=${of.length > 0 && html`<span class="state waiting">${of.length}</span>`}>
    ${!of.length && html`<p class="dim">Nothing: no dead letters, pending approvals, stuck jobs or lost agents.</p>`}
    <ul class="attention">
      ${of.map((a) => {
        const [text, href] = say(a);
        return html`<li>
          <a href=${href}>${text}</a> ${a.since && html`<small><${Time} at=${a.since} ago /></small>`}
        </li>`;
      })}
    </ul>
  </>`;
}

/** What waits, by type, the oldest first. @param {{stats: any}} props */
function Backlog({ stats }) {
  const types = stats.types
    .filter((/** @type {any} */ t) => t.counts.pending)
    .sort((/** @type {any} */ a, /** @type {any} */ b) =>
      (a.oldest_waiting_at ?? "~").localeCompare(b.oldest_waiting_at ?? "~"),
    );
  return html`<${Card} title="Backlog">
    ${types.length === 0 && html`<p class="dim">Nothing waits.</p>`}
    <ul class="ranks">
      ${types.slice(0, 6).map(
        (/** @type {any} */ t) =>
          html`<li>
            <a href=${link("jobs", { filter: `state=pending type=${t.type}` })}>${t.type}</a>
            <span class="num">${compact(t.counts.pending)}</span>
            <span class="num"
              >${t.oldest_waiting_at ? duration(now.value - Date.parse(t.oldest_waiting_at)) : "–"}</span
            >
          </li>`,
      )}
    </ul>
  </>`;
}

/** Dead letters by what went wrong. */
function Failures() {
  const dead = useResource("/v1/dead-letters", { query: { limit: 1 }, watch: ["job"], every: 60_000 });
  return html`<${Card} title="Top errors">
    <${Loaded} of=${dead}>
      ${(/** @type {any} */ d) =>
        d.groups.length
          ? html`<ul class="ranks">
              ${d.groups.slice(0, 6).map(
                (/** @type {any} */ g) =>
                  html`<li>
                    <a href=${link("dead-letters", { filter: `error_group=${g.error_group}` })} title=${g.message}
                      >${g.type}: ${g.message}</a
                    >
                    <span class="num">${compact(g.count)}</span>
                  </li>`,
              )}
            </ul>`
          : html`<p class="dim">Nothing has failed for good.</p>`}
    </>
  </>`;
}

/** @param {{agents: any}} props */
const Who = ({ agents }) =>
  html`<${Card} title="Agents">
    <ul class="ranks">
      ${[
        ["ready", agents.ready],
        ["draining", agents.draining],
        ["cordoned", agents.cordoned],
        ["away", agents.away],
      ]
        .filter(([name, n]) => n || name === "ready")
        .map(
          ([name, n]) =>
            html`<li>
              <span><${State} of=${name} /></span><span class="num">${number(n)}</span>
            </li>`,
        )}
    </ul>
    ${agents.ready === 0 && html`<p class="dim">Without an agent nothing runs: <code>orrery agent</code> starts one.</p>`}
  </>`;

function Nodes() {
  const cluster = useResource("/v1/cluster", { every: 5000 });
  return html`<${Card} title="Nodes">
    <${Loaded} of=${cluster}>
      ${(/** @type {any} */ c) =>
        html`<ul class="ranks">
          ${(c.members ?? c.servers).map(
            (/** @type {any} */ m) =>
              html`<li>
                <span class="name">${m.id}</span>
                ${m.leader ? html`<${State} of="leader" />` : html`<${State} of=${m.alive === false ? "unreachable" : (m.state ?? "ready")} />`}
                <span class="num" title="How far it is behind the leader"
                  >${m.lag ? count(m.lag, "entry", "entries") : "current"}</span
                >
              </li>`,
          )}
        </ul>`}
    </>
  </>`;
}
