// The layout around every page: the menu, the namespace picker and the connection status.

import { cx, html, signal, useEffect, useErrorBoundary, useState } from "./ui.js";
import { AdviceActions } from "./advice.js";
import { sitemap } from "./sitemap.js";
import { hasPermission, principal, principalError } from "./access.js";
import { namespace, stale } from "./api.js";
import { isRefreshDelayed, outdatedSince } from "./auto-refresh.js";
import { Dialogs, openDialog } from "./dialog.js";
import { leader, connectionStatus } from "./changes.js";
import { HealthBanner, LinkedProblem } from "./health.js";
import { Icon } from "./icons.js";
import { commands, formatShortcut, useCommands } from "./shortcuts.js";
import { openPalette } from "./palette.js";
import { useResource } from "./resource.js";
import { navigate, link, matchPage, currentRoute, switchNamespace } from "./router.js";
import { mustSignIn, session, signOut, sessionError } from "./session.js";
import { SignIn } from "./sign-in.js";
import { ErrorMessage, Loading } from "./components.js";
import { toggleTheme } from "./theme.js";
import { Toasts } from "./toast.js";
import { backupTime, formatDuration, now } from "./format.js";
import { mayOpen } from "./link.js";
import { confirmLeave } from "./unsaved.js";

/** @import { FieldEvent } from "./ui.js" */

const menuOpen = signal(false);

const showShortcuts = () =>
  openDialog(
    "Keyboard shortcuts",
    () =>
      html`<dl class="keys">
        ${commands.value
          .filter((c) => c.keys)
          .map(
            (c) =>
              html`<div>
                <dt>${formatShortcut(c.keys ?? "").map((k) => html`<kbd>${k}</kbd> `)}</dt>
                <dd>${c.label}</dd>
              </div>`,
          )}
        <div>
          <dt><kbd>↓</kbd> <kbd>↑</kbd> <kbd>Enter</kbd> <kbd>Space</kbd></dt>
          <dd>Move to, open or select a table row</dd>
        </div>
      </dl>`,
  );

export function App() {
  if (mustSignIn.value) return html`<${SignIn} /><${Toasts} />`;
  if (!session.value || !principal.value) {
    const error = sessionError.value ?? principalError.value;
    return html`<main class="sign-in">
      ${principalError.value && html`<${HealthBanner} />`}
      ${error ? html`<${ErrorMessage} error=${error} />` : html`<${Loading} />`}
    </main>`;
  }
  return html`<${Shell} />`;
}

function Shell() {
  const { pages, sections } = sitemap;
  const allowed = pages.filter((p) => mayOpen(p));
  const menu = sections
    .map((s) => ({ ...s, tabs: s.paths.flatMap((path) => allowed.filter((p) => p.path === path)) }))
    .filter((s) => s.tabs.length);
  // A user who may not see the overview starts on the first page of the menu.
  const found = matchPage(pages, currentRoute.value.path || (menu[0]?.tabs[0]?.path ?? ""));
  const tab = found?.page.path.split("/")[0];
  const section = menu.find((s) => s.paths.some((path) => path === tab));
  useCommands(
    [
      ...allowed
        .filter((p) => p.keys)
        .map((p) => ({ group: "Go to", label: p.title, keys: p.keys ?? "", run: () => navigate(link(p.path)) })),
      { label: "Open command palette", keys: "mod+k", run: openPalette },
      { label: "Show keyboard shortcuts", keys: "?", run: showShortcuts },
      { label: "Toggle theme", keys: "g t", run: toggleTheme },
      { label: "Open API reference", run: () => void window.open("docs/api", "_blank", "noopener") },
    ],
    [allowed.map((p) => p.path).join()],
  );
  useEffect(() => {
    document.title = (found ? found.page.title + " · " : "") + "Orrery";
    menuOpen.value = false;
  }, [found?.page]);
  return html`<a class="skip" href="#main" onClick=${skipToContent}>Skip to content</a>
    <${Menu} entries=${menu} current=${section} />
    <${TopBar} />
    <main id="main" tabindex="-1">
      ${section && section.tabs.length > 1 && html`<${SectionTabs} section=${section} current=${tab} />`}
      ${hasPermission("view", { part: true }) && html`<${HealthBanner} /><${LinkedProblem} />`}
      ${backupTime.value > 0 && html`<p class="stale" role="status">Read-only backup from ${new Date(backupTime.value).toLocaleString()}. Ages and time ranges count back from then.</p>`}
      ${stale.value && html`<p class="stale" role="status">This node is out of sync, so this page may be stale.</p>`}
      <div class="fallback-title" role="heading" aria-level="1">${found?.page.title}</div>
      ${found ? html`<${PageView} key=${currentRoute.value.path + namespace.value} page=${found.page} params=${found.params} />` : html`<${NotFoundPage} />`}
    </main>
    <${Toasts} HintActions=${AdviceActions} /><${Dialogs} />`;
}

/** @param {Event} e */
function skipToContent(e) {
  e.preventDefault(); // the link's default action would replace the URL fragment, which holds the current route
  document.getElementById("main")?.focus();
}

/** @param {{page: import("./sitemap.js").Page}} props */
function ForbiddenPage({ page }) {
  const where = page.on && "cluster" in page.on ? "all namespaces" : `namespace ${namespace.value}`;
  return html`<div class="empty">
    <h1>Permission required</h1>
    <p>${`This page requires the ${page.needs ?? "view"} permission for ${where}.`}</p>
    <p><a href=${link("")}>Go to the start page</a></p>
  </div>`;
}

const NotFoundPage = () =>
  html`<div class="empty">
    <h1>Page not found</h1>
    <p><a href=${link("")}>Go to the start page</a></p>
  </div>`;

/** @param {{page: import("./sitemap.js").Page, params: Record<string, string>}} props */
function PageView({ page, params }) {
  const [view, setView] = useState(/** @type {{show?: unknown, error?: Error}} */ ({}));
  const load = () => {
    page.load().then(
      (m) => setView({ show: m.default }),
      () => setView({ error: new Error("Could not load this page from the node.") }),
    );
  };
  useEffect(load, [page]);
  const [crash, recover] = useErrorBoundary((err) => reportError(err));
  if (!mayOpen(page, params)) return html`<${ForbiddenPage} page=${page} />`;
  if (crash) return html`<${ErrorMessage} error=${crash} retry=${recover} />`;
  // The browser remembers that a module import failed and does not fetch the module again. To
  // retry, reload the whole page.
  if (view.error) return html`<${ErrorMessage} error=${view.error} retry=${() => location.reload()} />`;
  return view.show ? html`<${view.show} params=${params} query=${currentRoute.value.query} />` : html`<${Loading} />`;
}

/**
 * A section with the pages that the user may open.
 * @typedef {import("./sitemap.js").Section & {tabs: import("./sitemap.js").Page[]}} Section
 */

/** @param {{section: Section, current: string}} props */
function SectionTabs({ section, current }) {
  useEffect(() => {
    document.querySelector(".section-tabs [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  }, [current]);
  return html`<nav class="section-tabs" aria-label=${section.title}>
    ${section.tabs.map(
      (p) => html`<a href=${link(p.path)} aria-current=${p.path === current ? "page" : undefined}>${p.title}</a>`,
    )}
  </nav>`;
}

/** @param {{entries: Section[], current: Section | undefined}} props */
function Menu({ entries, current }) {
  return html`<nav class=${cx("menu", menuOpen.value && "open")} aria-label="Pages">
    <a class="brand" href=${link("")}
      ><img src=${new URL("../icon.svg", import.meta.url).href} alt="" width="24" height="24" />Orrery</a
    >
    <ul>
      ${entries.map(
        (s) =>
          html`<li>
            <a href=${link(s.tabs[0]?.path ?? "")} aria-current=${s === current ? "true" : undefined}
              ><${Icon} name=${s.icon} />${s.title}</a
            >
          </li>`,
      )}
    </ul>
    <ul class="last">
      <li>
        <a href="docs" target="_blank" rel="noopener"><${Icon} name="docs" />Documentation</a>
      </li>
      ${
        session.value?.name &&
        html`<li>
          <button type="button" class="plain" onClick=${() => confirmLeave() && signOut()}>
            <${Icon} name="user" />Sign out ${session.value.name}
          </button>
        </li>`
      }
    </ul>
  </nav>`;
}

function TopBar() {
  return html`<header class="top">
    <button
      type="button"
      class="plain menu-button"
      aria-label="Menu"
      aria-expanded=${menuOpen.value}
      onClick=${() => (menuOpen.value = !menuOpen.value)}
    >
      <${Icon} name="menu" />
    </button>
    ${hasPermission("view", { part: true }) && html`<${NamespacePicker} />`}
    <button type="button" class="find" onClick=${openPalette}>
      <${Icon} name="search" /><span>Search</span> <kbd>${formatShortcut("mod+k")[0]}</kbd>
    </button>
    <${ConnectionIndicator} />
    <button type="button" class="plain" aria-label="Toggle theme" title="Toggle theme" onClick=${toggleTheme}>
      <${Icon} name="sun" />
    </button>
  </header>`;
}

function NamespacePicker() {
  const { data } = useResource("/v1/namespaces", { watch: ["namespace"] });
  const names = data?.namespaces.map((n) => n.name) ?? [namespace.value];
  if (!names.includes(namespace.value)) names.push(namespace.value);
  const select = (/** @type {FieldEvent} */ e) => {
    switchNamespace(e.target.value);
    e.target.value = namespace.value; // the user may have chosen to keep unsaved changes
  };
  return html`<label class="namespace"
    ><span>Namespace</span>
    <select onChange=${select}>
      ${names.map((n) => html`<option value=${n} selected=${n === namespace.value}>${n}</option>`)}
    </select>
  </label>`;
}

/**
 * Shows whether the page is receiving live updates. If the page is disconnected, the indicator
 * shows how old the data is.
 */
function ConnectionIndicator() {
  if (backupTime.value) return html`<span class="fresh old"><i></i>backup</span>`;
  const outdatedAt = outdatedSince();
  if (!hasPermission("view") && outdatedAt === Infinity) {
    const title = "This page reloads every few seconds. Live updates need a role for the whole namespace.";
    return html`<span class=${cx("fresh", principalError.value && "old")} title=${title}
      ><i></i><span>${principalError.value ? "disconnected" : "polling"}</span></span
    >`;
  }
  const { connected, at } = connectionStatus.value;
  const hasNoLeader = connected && leader.value === "";
  const isLive = connected && !hasNoLeader && outdatedAt === Infinity;
  if (isLive && isRefreshDelayed())
    return html`<span class="fresh old" title="The node is slow, so this page updates less often."
      ><i></i><span>delayed</span></span
    >`;
  if (isLive) return html`<span class="fresh" title="This page updates automatically."><i></i><span>live</span></span>`;
  const updatedAt = hasPermission("view") ? Math.min(at, outdatedAt) : outdatedAt;
  const why = hasNoLeader ? "no leader" : `updated ${formatDuration(now.value - updatedAt)} ago`;
  return html`<span class="fresh old" role="status" title="Live updates will resume automatically."
    ><i></i>${why}</span
  >`;
}
