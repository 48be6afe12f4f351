// Package dashboard is the web page in the binary. Every node serves it at /, and it needs nothing else: no build step,
// no network. What is sent is what stands in the folder web, ES modules and style sheets; what it shows and does goes
// through the public API.
//
// # How to add a page
//
// Make a file in web/pages, and a line in the table of web/pages.js; that is all. The line says the address, the title,
// and, for the menu, an icon (web/lib/icons.js), a group, keys and the permission that it takes. The file exports the
// page as a function of its parameters:
//
//	import { html } from "../lib/ui.js";
//	import { path } from "../lib/api.js";
//	import { Actions } from "../lib/action.js";
//	import { writeFencedResource } from "../lib/resource.js";
//	import { Card, Head, Loaded, State } from "../lib/states.js";
//
//	/** @param {{params: Record<string, string>, query: Record<string, string>}} props */
//	export default function Queue({ params }) {
//	  const name = params["name"] ?? "";
//	  const queue = writeFencedResource(path`/v1/queues/${name}`, { watch: ["queue:" + name] });
//	  return html`<${Loaded} of=${queue}>
//	    ${(q) => html`<${Head} title=${q.name}>
//	        <${Actions} of=${[{
//	          label: "Pause", needs: "operate", reason: true, done: `${name} is paused`,
//	          call: { method: "POST", path: path`/v1/queues/${name}/pause` },
//	          undo: { method: "POST", path: path`/v1/queues/${name}/resume` },
//	          cli: ["queue", "pause", name],
//	        }]} />
//	      </>
//	      <${Card} title="Jobs">…</>`}
//	  </>`;
//	}
//
// What stands in web/lib, each file with its own words at its head:
//
//   - ui.js: html`…`, hooks and signals, for everything that is drawn; recall and remember, for what a browser keeps
//   - resource.js: writeFencedResource, one thing of the API, read again when the feed says that it has changed
//   - current.js: how soon that is
//   - list.js and table.js: useList and Table, lists of any length with only the rows on the screen
//   - states.js: Loaded, Failure, Head, Card, Facts, State; units.js: Time, Took, duration, bytes, number, count
//   - action.js: Actions, buttons that ask, do, can be undone, and show themselves as commands; change, for other writes
//   - api.js: path, get, send, Problem, for what has no part of its own; session.js: may(permission)
//   - filter.js: Filter, a field for the filter grammar of a route, completed from the OpenAPI document
//   - form.js: SchemaField, a form from a JSON Schema (openapi.js has those of the API's bodies); json-view.js: JsonView
//   - chart.js: Bars; ansi.js: lines of programs in their colours; follow.js: streams that are taken up again
//   - dialog.js: openDialog, ask; toast.js: toast, failed; keys.js: useCommands, keys that are in the palette as well
//   - router.js: link, go, setQuery; feed.js: onChanges, for what writeFencedResource can't do
//
// Some rules that keep it quick and safe. Nothing is asked again and again that the feed tells (GET /v1/changes): name
// what a page is about in watch. Nothing is loaded that isn't on the screen. Texts of users are put into templates as
// values, and so are never markup; the policy of the page (Policy) forbids inline script, and turning text into markup.
// Sides are logical (inline-start), so that pages can be read from right to left. A column that small screens can do
// without has wide: true.
//
// scripts/dashboard.sh checks types, style and form of the code, and then every page in a browser, against three nodes
// with agents. A page that stands in the table is checked there by axe in both themes, on a phone in both directions, and
// with markup in its data (test/examples.js). What can be done on it is tested by a file in test/pages: each function
// that it exports is a test, with a namespace of its own and the tools of test/browser.js:
//
//	/** @param {import("../pages.test.js").Tools} t */
//	export async function pause({ go, act, state }) {
//	  await go("queues/mail");
//	  await act("Pause", { Reason: "a full disk" });
//	  await state("paused");
//	}
//
// web/vendor holds released files of other projects; vendor.js says which and copies them. Those in lazy/, CodeMirror
// and dagre, are loaded when an editor or a graph is shown.
package dashboard
