// The dashboard begins here.

import { html, render } from "./lib/ui.js";
import { follow } from "./lib/feed.js";
import { match, place } from "./lib/router.js";
import { begin } from "./lib/session.js";
import { App } from "./lib/shell.js";
import "./lib/theme.js";
import { pages } from "./pages.js";

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
root.replaceChildren();
render(html`<${App} />`, root);
void begin();
follow();
// The first page is loaded while the node says who is signed in. The shell reports it when that fails.
match(pages, place.value.path)
  ?.page.load()
  .catch(() => {});
