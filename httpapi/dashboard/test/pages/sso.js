// Tests single sign-on against oidc-provider, a certified OpenID Connect implementation. The provider
// is at localhost and the nodes are at 127.0.0.1, so the browser treats them as different sites.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { promisify } from "node:util";
// @ts-expect-error The package has no type declarations.
import Provider from "oidc-provider";
import { apiClient, binaryPath, until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools["cluster"]["sso"]} sso */
function serveProvider({ server, issuer, clientSecret, redirectUrl }) {
  const provider = new Provider(issuer, {
    clients: [{ client_id: "orrery", client_secret: clientSecret, redirect_uris: [redirectUrl] }],
    claims: { email: ["email", "email_verified"], profile: ["name"], groups: ["groups"] },
    pkce: { required: () => true },
    findAccount: (/** @type {unknown} */ _, /** @type {string} */ id) => ({
      accountId: id,
      claims: () => ({
        sub: id,
        email: id + "@example.com",
        email_verified: id !== "unverified",
        groups: id === "guest" ? ["guests"] : ["staff"],
      }),
    }),
  });
  server.on("request", provider.callback());
}

/** @param {Tools} t */
export async function single_sign_on({ page, context, cluster, api, namespace, button, state, expectText }) {
  serveProvider(cluster.sso);
  const [home = "", other = ""] = cluster.nodes.map((n) => n.url);
  await apiClient(home)("PUT", "/v1/identities/group:staff", {
    roles: [
      { role: "viewer", namespace: "*" },
      { role: "approver", namespace },
    ],
  });
  await context.route(/^https:/, (r) => r.abort()); // the provider's pages import a web font
  const signIn = async (/** @type {string} */ user) => {
    await page.locator("[name=login]").fill(user);
    await page.locator("[name=password]").fill("any");
    await page.getByRole("button", { name: "Sign-in" }).click();
    await page.getByRole("button", { name: "Continue" }).click();
  };

  const route = `/#/jobs?filter=state%3Dfailed&namespace=${namespace}`;
  for (const [user, text] of Object.entries({
    unverified: "did not report a verified email address",
    guest: "oidc:guest@example.com has no roles in this cluster (groups: guests)",
    eve: "Sign out oidc:eve@example.com",
  })) {
    await context.clearCookies();
    await page.goto(other + route);
    await page.getByRole("link", { name: "Sign in with SSO" }).click();
    await signIn(user);
    await expectText(text);
  }
  assert.equal(page.url(), home + route);
  await api("PUT", "/v1/workflows/ask", {
    workflow: "ask",
    steps: [{ id: "ask", approval: { message: "Go on?", roles: ["staff"] } }],
  });
  await page.goto(`${home}/#/runs/${(await api("POST", "/v1/workflows/ask/runs", {})).id}`);
  await button("Approve").click();
  await state("completed");

  const [cookie] = await context.cookies(home.replace("http:", "https:"));
  const headers = { Cookie: `${cookie?.name}=${cookie?.value}` };
  const allReturn = (/** @type {number} */ status) =>
    Promise.all(
      cluster.nodes.map((n) => until(async () => (await fetch(n.url + "/v1/queues", { headers })).status === status)),
    );
  await allReturn(200);
  await page.getByText("Sign out oidc:eve").click();
  await allReturn(401);
  await page.getByRole("link", { name: "Sign in with SSO" }).waitFor(); // signing out reloads the page

  // The CLI starts and finishes on one node, and the callback reaches another.
  const env = { ...process.env, HOME: cluster.data, XDG_CONFIG_HOME: join(cluster.data, "config") };
  const orrery = (/** @type {string[]} */ ...args) => promisify(execFile)(binaryPath, args, { env, timeout: 60_000 });
  const login = orrery("login", "--sso", "--addr", other);
  assert.ok(login.child.stderr);
  const [prompt] = await once(login.child.stderr, "data");
  await context.clearCookies();
  await page.goto(String(prompt).match(/http\S+/)?.[0] ?? String(prompt));
  await signIn("joe");
  await expectText("You can close this tab");
  assert.match((await login).stdout, /logged in as oidc:joe@example.com/);
  assert.match((await orrery("whoami")).stdout, /viewer/);
  await orrery("logout");
  const left = await apiClient(home)("GET", "/v1/tokens?identity=oidc:joe@example.com");
  assert.deepEqual(left.tokens, []);
}

/** @param {Tools} t */
export async function another_site_cannot_frame_the_api({ page, url }) {
  const body = `<iframe src="${url}/v1/queues"></iframe>`;
  const foreign = url.replace("127.0.0.1", "localhost") + "/healthz";
  await page.goto(foreign);
  const [response] = await Promise.all([page.waitForResponse("**/v1/queues"), page.setContent(body)]);
  assert.equal(response.status(), 403);
}
