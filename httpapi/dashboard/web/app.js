// The dashboard's entry point.

import { html, render } from "./lib/ui.js";
import { trackPrincipal, hasPermission } from "./lib/access.js";
import { startChangeStream } from "./lib/changes.js";
import { matchPage, currentRoute } from "./lib/router.js";
import { initSession, session } from "./lib/session.js";
import { App } from "./lib/shell.js";
import { setSitemap } from "./lib/sitemap.js";
import { continueSso } from "./lib/sso.js";
import "./lib/theme.js";
import { pages, sections } from "./pages.js";

setSitemap({ pages, sections });

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
root.replaceChildren();
render(html`<${App} />`, root);
void initSession().then(() => continueSso(session.value));
trackPrincipal();
startChangeStream(() => hasPermission("view"));
// Start loading the first page's module while the session request is in flight. If the module fails
// to load, ignore the error here. The application shell reports the error when it renders the page.
matchPage(pages, currentRoute.value.path)
  ?.page.load()
  .catch(() => {});
