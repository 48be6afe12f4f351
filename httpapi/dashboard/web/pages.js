// The route table. To add a page, create a file in pages/ and add an entry here. See doc.go for
// details.

/**
 * @typedef {object} Page
 * @property {string} path  The part of the URL after "#/". Segments that start with a colon are parameters.
 * @property {() => Promise<{default: (props: {params: Record<string, string>, query: Record<string, string>}) => any}>} load
 * @property {string} title
 * @property {import("./lib/icons.js").IconName} [icon]  The menu icon. Only pages with an icon appear in the menu.
 * @property {string} [group]  The menu heading under which the page is listed.
 * @property {string} [keys]  The keyboard shortcut that opens the page.
 * @property {string} [needs]  The permission required to open the page. The default is "view", and "" means none.
 * @property {Target | ((params: Record<string, string>) => Target)} [on]  What the permission is needed for. The
 *   default is the whole namespace.
 */

/** @typedef {import("./lib/roles.js").Target} Target */

const part = { part: true };
const someJobs = /** @type {Target} */ ({ part: "jobs" });
const someWorkflows = /** @type {Target} */ ({ part: "workflows" });
const namedWorkflow = ({ name = "" }) => ({ workflow: name });
const cluster = { cluster: true };

/** @type {Page[]} */
export const pages = [
  { path: "", title: "Overview", icon: "overview", keys: "g o", load: () => import("./pages/overview.js") },
  { path: "jobs", title: "Jobs", icon: "jobs", keys: "g j", on: someJobs, load: () => import("./pages/jobs.js") },
  {
    path: "jobs/new",
    title: "Submit a job",
    keys: "n",
    needs: "submit",
    on: someJobs,
    load: () => import("./pages/job-new.js"),
  },
  { path: "jobs/:id", title: "Job", on: part, load: () => import("./pages/job.js") },
  { path: "workflows", title: "Workflows", icon: "workflows", keys: "g w", load: () => import("./pages/workflows.js") },
  {
    path: "workflows/new",
    title: "New workflow",
    needs: "operate",
    on: someWorkflows,
    load: () => import("./pages/workflow-edit.js"),
  },
  { path: "workflows/:name", title: "Workflow", on: namedWorkflow, load: () => import("./pages/workflow.js") },
  {
    path: "workflows/:name/edit",
    title: "Edit workflow",
    needs: "operate",
    on: namedWorkflow,
    load: () => import("./pages/workflow-edit.js"),
  },
  { path: "runs", title: "Runs", icon: "runs", keys: "g r", on: someWorkflows, load: () => import("./pages/runs.js") },
  { path: "runs/:id", title: "Run", on: someWorkflows, load: () => import("./pages/run.js") },
  { path: "rollouts", title: "Rollouts", icon: "rollouts", keys: "g u", load: () => import("./pages/rollouts.js") },
  { path: "schedules", title: "Schedules", icon: "schedules", keys: "g s", load: () => import("./pages/schedules.js") },
  { path: "schedules/new", title: "New schedule", needs: "operate", load: () => import("./pages/schedule-edit.js") },
  { path: "schedules/:name", title: "Schedule", on: part, load: () => import("./pages/schedule.js") },
  {
    path: "schedules/:name/edit",
    title: "Edit schedule",
    needs: "operate",
    on: part,
    load: () => import("./pages/schedule-edit.js"),
  },
  {
    path: "alerts",
    title: "Alerts",
    icon: "alerts",
    keys: "g z",
    group: "Notifications",
    load: () => import("./pages/alerts.js"),
  },
  { path: "alerts/:name", title: "Alert", load: () => import("./pages/alert.js") },
  {
    path: "channels",
    title: "Channels",
    icon: "channels",
    keys: "g h",
    group: "Notifications",
    load: () => import("./pages/channels.js"),
  },
  {
    path: "queues",
    title: "Queues",
    icon: "queues",
    group: "Work",
    keys: "g q",
    load: () => import("./pages/queues.js"),
  },
  {
    path: "queues/:name",
    title: "Queue",
    on: ({ name = "" }) => ({ queue: name }),
    load: () => import("./pages/queue.js"),
  },
  { path: "types", title: "Types", icon: "types", group: "Work", keys: "g v", load: () => import("./pages/types.js") },
  {
    path: "types/:name",
    title: "Type",
    on: ({ name = "" }) => ({ type: name }),
    load: () => import("./pages/type.js"),
  },
  {
    path: "limits",
    title: "Limits",
    icon: "limits",
    group: "Work",
    keys: "g l",
    load: () => import("./pages/limits.js"),
  },
  { path: "limits/:key", title: "Limit", load: () => import("./pages/limit.js") },
  {
    path: "dead-letters",
    title: "Dead-letter queue",
    icon: "dead",
    group: "Work",
    keys: "g d",
    load: () => import("./pages/dead-letters.js"),
  },
  {
    path: "batches",
    title: "Batches",
    icon: "batches",
    group: "Work",
    keys: "g b",
    load: () => import("./pages/batches.js"),
  },
  { path: "batches/:id", title: "Batch", on: part, load: () => import("./pages/batch.js") },
  {
    path: "operations",
    title: "Bulk operations",
    icon: "check",
    group: "Work",
    keys: "g p",
    load: () => import("./pages/operations.js"),
  },
  {
    path: "artifacts",
    title: "Artifacts",
    icon: "artifacts",
    group: "Work",
    keys: "g f",
    load: () => import("./pages/artifacts.js"),
  },
  { path: "artifacts/:digest", title: "Artifact", on: part, load: () => import("./pages/artifact.js") },
  {
    path: "agents",
    title: "Agents",
    icon: "agents",
    group: "System",
    keys: "g a",
    load: () => import("./pages/agents.js"),
  },
  { path: "agents/:id", title: "Agent", load: () => import("./pages/agent.js") },
  {
    path: "cluster",
    title: "Cluster",
    icon: "cluster",
    group: "System",
    keys: "g c",
    on: cluster,
    load: () => import("./pages/cluster.js"),
  },
  {
    path: "events",
    title: "Events",
    icon: "events",
    group: "System",
    keys: "g e",
    load: () => import("./pages/events.js"),
  },
  {
    path: "settings",
    title: "Settings",
    icon: "settings",
    group: "System",
    keys: "g ,",
    on: cluster,
    load: () => import("./pages/settings.js"),
  },
  {
    path: "identities",
    title: "Identities",
    icon: "user",
    group: "Access",
    keys: "g i",
    needs: "admin",
    on: cluster,
    load: () => import("./pages/identities.js"),
  },
  {
    path: "tokens",
    title: "Tokens",
    icon: "key",
    group: "Access",
    keys: "g k",
    needs: "",
    load: () => import("./pages/tokens.js"),
  },
  {
    path: "quotas",
    title: "Quotas",
    icon: "limits",
    group: "Access",
    keys: "g n",
    load: () => import("./pages/quotas.js"),
  },
  {
    path: "audit",
    title: "Audit log",
    icon: "docs",
    keys: "g y",
    needs: "admin",
    group: "Access",
    load: () => import("./pages/audit.js"),
  },
  {
    path: "secrets",
    title: "Secrets",
    icon: "lock",
    keys: "g x",
    group: "Access",
    load: () => import("./pages/secrets.js"),
  },
  {
    path: "enrollment",
    title: "Enrollment",
    icon: "plus",
    keys: "g m",
    needs: "admin",
    group: "Access",
    load: () => import("./pages/enrollment.js"),
  },
];
