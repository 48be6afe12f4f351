// Package dashboard embeds the web UI, which every node serves at /. The directory web holds plain ES modules and
// style sheets that are served as they are, with no build step and no external requests. The UI uses only the public
// API.
//
// # How to add a page
//
// Add a file to web/pages and an entry to the table in web/pages.js. The entry gives the path, title, keyboard
// shortcut and required permission. To make the page a tab, add its path to a section in the same file. The page's
// default export is its component:
//
//	import { html } from "../lib/ui.js";
//	import { path, request } from "../lib/api.js";
//	import { Actions } from "../lib/action.js";
//	import { useResource } from "../lib/resource.js";
//	import { Card, loaded, PageHeader } from "../lib/components.js";
//
//	/** @param {{params: Record<string, string>, query: Record<string, string>}} props */
//	export default function Queue({ params }) {
//	  const name = params["name"] ?? "";
//	  const queue = useResource(path("/v1/queues/{name}", name), { watch: ["queue:" + name] });
//	  return loaded(queue, (q) =>
//	    html`<${PageHeader} title=${q.name}>
//	        <${Actions} of=${[{
//	          label: "Pause", needs: "operate", reason: true, done: `${name} is paused`,
//	          call: request("POST", path("/v1/queues/{name}/pause", name)),
//	          cli: ["queue", "pause", name],
//	        }]} />
//	      </>
//	      <${Card} title="Jobs">…</>`);
//	}
//
// The shared modules are in web/lib. They never import a page, and no imports form a cycle (eslint-rules.js).
//
//   - ui.js: html`…` templates, hooks and signals; loadPreference and savePreference for browser storage
//   - resource.js: useResource loads one API resource and reloads it when it changes
//   - auto-refresh.js: limits how often resources are reloaded
//   - list.js and table.js: useList and table, for paginated lists that render only the visible rows
//   - table-sort.js: sorts a table by the columns that have a sort function
//   - components.js: loaded, ErrorMessage, PageHeader, Card, DetailList, StateBadge
//   - format.js: Time, Elapsed, formatDuration, formatBytes, formatNumber, formatCount
//   - action.js: Actions renders buttons with confirmation, undo and an equivalent command line
//   - form-state.js: useForm submits a form, and merges its changes after a conflict (merge.js)
//   - mutate.js: sends every write, retries it if that is safe, and reports an unknown outcome as unknown
//   - recheck.js: keeps an action from relying on a stale read, or from deleting what has changed
//   - repeat-guard.js: keeps the second half of a double click or Enter from reaching another control
//   - api.js: path, request, get, send and Problem, for direct requests; access.js: hasPermission, for a target as in roles.js
//   - link.js: Link, for a link that some of a page's users may not follow; list-scope.js: filters for narrowed roles
//   - api_gen.js and api_gen.d.ts: field lists and types generated from api/openapi.json by scripts/typegen/generate-types.sh
//   - routes.d.ts: derives the types of a request's query, body and response from its route
//   - filter.js: Filter, an input for a route's filter syntax with completion from the OpenAPI document
//   - form.js: SchemaField renders a form from a JSON Schema (openapi.js loads the API's); json-view.js: JsonView
//   - form-inputs.js: the controls for numbers, lists and JSON; unsaved.js: asks before input is discarded
//   - job-warnings.js: the warnings that the single and the bulk form of an action share
//   - chart.js: TimeChart and Sparkline; time-range.js: TimePicker. web/pages/history.js combines them in HistoryCharts.
//   - ansi.js: ANSI colors in log lines; ndjson.js: resumable NDJSON streams; upload.js: sends a file with progress
//   - dialog.js: openDialog, confirmDialog; form-dialog.js: openFormDialog; toast.js: toast, toastError
//   - shortcuts.js: useCommands registers keyboard shortcuts and command palette entries
//   - router.js: link, navigate, setQuery; changes.js: onChanges, for updates that useResource cannot handle
//
// Follow these rules to keep pages fast and safe:
//
//   - Do not poll for anything that GET /v1/changes reports. List the page's subjects in the watch option instead.
//   - Load only what is visible.
//   - Write through Actions, openFormDialog or useForm, and list each form in test/forms.js. To edit a resource, pass
//     the load option. A PUT without a revision only creates, and a DELETE needs the seen option.
//   - Navigate after a write only in the leave option. List each confirmation in test/confirmations.js.
//   - Change a value only when the user edits it. If input is outside a dialog and useForm, guard it with useUnsavedChanges.
//   - Send the revision or key that the user saw, and word a result from the response.
//   - Keep selected rows in the list's selection, which drops the rows that are no longer listed.
//   - Let the route determine the types, and write Api<"Name"> where they cannot be inferred. Lint rejects any.
//   - Request and offer only what the user's roles permit. test/pages/roles.js checks this for every page.
//   - Pass user text to templates as values, so that it is never parsed as markup. The content security policy
//     forbids inline scripts and assigning strings as HTML.
//   - Use logical CSS properties (inline-start), so that pages work right to left.
//   - Set wide: true on secondary columns. Small screens show them last, and only if they fit.
//
// scripts/dashboard.sh checks types, lint and formatting, and then tests every page in a browser against three nodes
// with agents. Every page in the table is checked with axe in both themes, on a phone in both text directions, and with
// markup in its data (test/examples.js). Tests of a page's actions go in test/pages. Each exported function is a test
// that gets its own namespace and the helpers of test/browser.js:
//
//	/** @param {import("../pages.test.js").Tools} t */
//	export async function pause({ visit, runAction, state }) {
//	  await visit("queues/mail");
//	  await runAction("Pause", { Reason: "a full disk" });
//	  await state("paused");
//	}
//
// test/simulated.js also visits every page on states that server/simulation produces.
//
// web/vendor holds released files of other projects; vendor.js lists and copies them. CodeMirror and dagre, in lazy/,
// are loaded only when an editor or a graph is shown.
package dashboard
