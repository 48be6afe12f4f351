// Copies the dashboard's dependencies from node_modules to web/vendor. Run it with
// `scripts/dashboard.sh --vendor`.
//
// Browsers cannot resolve bare imports such as "preact", so the script rewrites them as relative
// paths. It changes nothing else in the files. It also writes web/vendor/vendor.json, which a test
// uses to verify the copies.

import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename } from "node:path";

/**
 * The vendored modules. In each entry, `path` is the source file, relative to the npm package, and
 * `file` is its copy, relative to web/vendor.
 */
const modules = [
  { name: "preact", path: "dist/preact.mjs", file: "preact.mjs" },
  { name: "preact/hooks", path: "hooks/dist/hooks.mjs", file: "hooks.mjs" },
  { name: "@preact/signals-core", path: "dist/signals-core.mjs", file: "signals-core.mjs" },
  { name: "@preact/signals", path: "dist/signals.mjs", file: "signals.mjs" },
  { name: "htm", path: "dist/htm.mjs", file: "htm.mjs" },
  { name: "uplot", path: "dist/uPlot.esm.js", file: "uplot.mjs" },
  // Files in lazy/ are not preloaded. The workflow graph and editor import them on demand.
  { name: "@dagrejs/dagre", path: "dist/dagre.esm.js", file: "lazy/dagre.mjs" },
  ...["autocomplete", "commands", "lang-yaml", "language", "lint", "state", "streamparser", "view"].map((part) => ({
    name: `@codemirror/${part}`,
    path: "dist/index.js",
    file: `lazy/codemirror-${part}.mjs`,
  })),
  ...["common", "highlight", "lr", "yaml"].map((part) => ({
    name: `@lezer/${part}`,
    path: "dist/index.js",
    file: `lazy/lezer-${part}.mjs`,
  })),
  { name: "@marijn/find-cluster-break", path: "src/index.js", file: "lazy/find-cluster-break.mjs" },
  { name: "crelt", path: "index.js", file: "lazy/crelt.mjs" },
  { name: "style-mod", path: "src/style-mod.js", file: "lazy/style-mod.mjs" },
  { name: "w3c-keyname", path: "index.js", file: "lazy/w3c-keyname.mjs" },
];

const to = "web/vendor";
rmSync(to, { recursive: true, force: true });
mkdirSync(`${to}/lazy`, { recursive: true });

const list = modules.map(({ name, path, file }) => {
  const pkg = name.startsWith("@") ? name : name.replace(/\/.*/, "");
  const folder = `node_modules/${pkg}`;
  const { version, license } = JSON.parse(readFileSync(`${folder}/package.json`, "utf8"));
  const released = readFileSync(`${folder}/${path}`, "utf8");
  let served = released;
  for (const other of modules) {
    const beside = "./" + basename(other.file);
    served = served
      .replaceAll(`from"${other.name}"`, `from"${beside}"`)
      .replaceAll(`from '${other.name}'`, `from '${beside}'`);
  }
  writeFileSync(`${to}/${file}`, served);
  // Write a TypeScript declaration file, so that tsc can check the modules that import the vendored
  // file.
  const types =
    {
      htm: "export default function htm(...parts: unknown[]): unknown;\n",
      uplot: 'export { default } from "uplot";\n',
    }[name] ?? `export * from "${name}";\n`;
  writeFileSync(`${to}/${file.replace(".mjs", ".d.mts")}`, types);
  copyFileSync(`${folder}/LICENSE`, `${to}/LICENSE.${pkg.replace("@", "").replace("/", "-")}`);
  return {
    file,
    name,
    package: pkg,
    version,
    license,
    path,
    sha256: createHash("sha256").update(released).digest("hex"),
  };
});
writeFileSync(`${to}/vendor.json`, JSON.stringify(list, null, 2) + "\n");
