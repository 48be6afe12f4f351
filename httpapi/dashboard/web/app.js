// The dashboard begins here.

import { html, render } from "./lib/ui.js";
import { startChangeStream } from "./lib/changes.js";
import { matchPage, currentRoute } from "./lib/router.js";
import { initSession } from "./lib/session.js";
import { App } from "./lib/shell.js";
import "./lib/theme.js";
import { pages } from "./pages.js";

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
root.replaceChildren();
render(html`<${App} />`, root);
void initSession();
startChangeStream();
// The first page is loaded while the node says who is signed in. The shell reports it when that fails.
matchPage(pages, currentRoute.value.path)
  ?.page.load()
  .catch(() => {});
