// The route table. To add a page, create a file in pages/ and add an entry here. See doc.go for
// details.

/** @typedef {import("./lib/roles.js").Target} Target */

const part = { part: true };
const someJobs = /** @type {Target} */ ({ part: "jobs" });
const someWorkflows = /** @type {Target} */ ({ part: "workflows" });
const namedWorkflow = ({ name = "" }) => ({ workflow: name });
const cluster = { cluster: true };

/** @type {import("./lib/sitemap.js").Page[]} */
export const pages = [
  { path: "", title: "Overview", keys: "g o", load: () => import("./pages/overview.js") },
  { path: "jobs", title: "Jobs", keys: "g j", on: someJobs, load: () => import("./pages/jobs.js") },
  {
    path: "jobs/new",
    title: "Submit a job",
    keys: "n",
    needs: "submit",
    on: someJobs,
    load: () => import("./pages/job-new.js"),
  },
  { path: "jobs/:id", title: "Job", on: part, load: () => import("./pages/job.js") },
  { path: "workflows", title: "Workflows", keys: "g w", on: someWorkflows, load: () => import("./pages/workflows.js") },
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
  { path: "runs", title: "Runs", keys: "g r", on: someWorkflows, load: () => import("./pages/runs.js") },
  { path: "runs/:id", title: "Run", on: someWorkflows, load: () => import("./pages/run.js") },
  { path: "rollouts", title: "Rollouts", keys: "g u", load: () => import("./pages/rollouts.js") },
  { path: "schedules", title: "Schedules", keys: "g s", load: () => import("./pages/schedules.js") },
  { path: "schedules/new", title: "New schedule", needs: "operate", load: () => import("./pages/schedule-edit.js") },
  { path: "schedules/:name", title: "Schedule", on: part, load: () => import("./pages/schedule.js") },
  {
    path: "schedules/:name/edit",
    title: "Edit schedule",
    needs: "operate",
    on: part,
    load: () => import("./pages/schedule-edit.js"),
  },
  { path: "alerts", title: "Alerts", keys: "g z", load: () => import("./pages/alerts.js") },
  { path: "alerts/:name", title: "Alert", load: () => import("./pages/alert.js") },
  { path: "channels", title: "Channels", keys: "g h", load: () => import("./pages/channels.js") },
  { path: "queues", title: "Queues", keys: "g q", load: () => import("./pages/queues.js") },
  {
    path: "queues/:name",
    title: "Queue",
    on: ({ name = "" }) => ({ queue: name }),
    load: () => import("./pages/queue.js"),
  },
  { path: "types", title: "Types", keys: "g v", load: () => import("./pages/types.js") },
  {
    path: "types/:name",
    title: "Type",
    on: ({ name = "" }) => ({ type: name }),
    load: () => import("./pages/type.js"),
  },
  { path: "limits", title: "Limits", keys: "g l", load: () => import("./pages/limits.js") },
  { path: "limits/:key", title: "Limit", load: () => import("./pages/limit.js") },
  { path: "dead-letters", title: "Dead-letter queue", keys: "g d", load: () => import("./pages/dead-letters.js") },
  { path: "batches", title: "Batches", keys: "g b", load: () => import("./pages/batches.js") },
  { path: "batches/:id", title: "Batch", on: part, load: () => import("./pages/batch.js") },
  { path: "operations", title: "Bulk operations", keys: "g p", load: () => import("./pages/operations.js") },
  { path: "artifacts", title: "Artifacts", keys: "g f", load: () => import("./pages/artifacts.js") },
  { path: "artifacts/:digest", title: "Artifact", on: part, load: () => import("./pages/artifact.js") },
  { path: "agents", title: "Agents", keys: "g a", load: () => import("./pages/agents.js") },
  { path: "agents/:id", title: "Agent", load: () => import("./pages/agent.js") },
  { path: "cluster", title: "Cluster", keys: "g c", on: cluster, load: () => import("./pages/cluster.js") },
  { path: "events", title: "Events", keys: "g e", load: () => import("./pages/events.js") },
  { path: "settings", title: "Settings", keys: "g ,", on: cluster, load: () => import("./pages/settings.js") },
  {
    path: "identities",
    title: "Identities",
    keys: "g i",
    needs: "admin",
    on: cluster,
    load: () => import("./pages/identities.js"),
  },
  { path: "tokens", title: "Tokens", keys: "g k", needs: "", load: () => import("./pages/tokens.js") },
  { path: "quotas", title: "Quotas", keys: "g n", load: () => import("./pages/quotas.js") },
  { path: "audit", title: "Audit log", keys: "g y", needs: "admin", load: () => import("./pages/audit.js") },
  { path: "secrets", title: "Secrets", keys: "g x", load: () => import("./pages/secrets.js") },
  { path: "enrollment", title: "Enrollment", keys: "g m", needs: "admin", load: () => import("./pages/enrollment.js") },
];

/** @type {import("./lib/sitemap.js").Section[]} */
export const sections = [
  { title: "Overview", icon: "overview", paths: [""] },
  { title: "Jobs", icon: "jobs", paths: ["jobs", "dead-letters", "types", "batches", "operations", "artifacts"] },
  { title: "Workflows", icon: "workflows", paths: ["workflows", "runs", "rollouts"] },
  { title: "Schedules", icon: "schedules", paths: ["schedules"] },
  { title: "Queues", icon: "queues", paths: ["queues", "limits", "quotas"] },
  { title: "Agents", icon: "agents", paths: ["agents", "enrollment"] },
  { title: "Alerts", icon: "alerts", paths: ["alerts", "channels", "events"] },
  { title: "System", icon: "settings", paths: ["cluster", "settings", "identities", "tokens", "secrets", "audit"] },
];
