// The dashboard's own ESLint rules.

import { existsSync, readFileSync } from "node:fs";
import { dirname, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const web = fileURLToPath(new URL("web", import.meta.url));

/** A module may import from its own layer and from the layers before it. */
const layers = ["vendor", "lib", "pages", "pages.js", "app.js"];

/** @param {string} file */
const layerOf = (file) => layers.indexOf(relative(web, file).split(/[/\\]/)[0] ?? "");

/**
 * Returns a module's static and dynamic imports, including those of types in JSDoc comments.
 * @param {string} file
 * @param {string} text
 */
const importsOf = (file, text) =>
  [...text.matchAll(/\b(?:from |import |import\()"(\.[^"]+\.js)"/g)].map((match) => ({
    target: resolve(dirname(file), match[1] ?? ""),
    index: match.index,
  }));

/**
 * Returns a chain of imports from one module to another, or null if there is none.
 * @param {string} from
 * @param {string} to
 * @param {Set<string>} visited
 * @returns {string[] | null}
 */
function importChain(from, to, visited) {
  if (from === to) return [to];
  if (visited.has(from) || !existsSync(from)) return null;
  visited.add(from);
  for (const { target } of importsOf(from, readFileSync(from, "utf8"))) {
    const rest = importChain(target, to, visited);
    if (rest) return [from, ...rest];
  }
  return null;
}

/**
 * Rejects import cycles and imports from a higher layer.
 * @type {import("eslint").Rule.RuleModule}
 */
const layeredImports = {
  create: (context) => ({
    Program() {
      const { filename, sourceCode } = context;
      const visited = new Set();
      for (const { target, index } of importsOf(filename, sourceCode.text)) {
        const loc = sourceCode.getLocFromIndex(index);
        if (layerOf(target) > layerOf(filename)) {
          const message = `${relative(web, target)} is in a higher layer. The order is ${layers.join(", ")}.`;
          context.report({ loc, message });
        }
        const cycle = importChain(target, filename, visited)?.map((file) => relative(web, file));
        if (cycle) context.report({ loc, message: `This import forms a cycle: ${cycle.join(" → ")}.` });
      }
    },
  }),
};

/**
 * Returns the text in braces, which is where a JSDoc comment has its types.
 * @param {string} comment
 */
function typesIn(comment) {
  let depth = 0;
  let types = "";
  for (const char of comment) {
    if (char === "{") depth++;
    if (depth > 0) types += char;
    if (char === "}") depth--;
  }
  return types;
}

/**
 * Rejects the type any, its JSDoc spellings, and the comments that turn the type checker off.
 * @type {import("eslint").Rule.RuleModule}
 */
const noAny = {
  create: (context) => ({
    Program() {
      for (const { value, loc } of context.sourceCode.getAllComments()) {
        const hasAny = value.startsWith("*") && /\bany\b(?!")|[{<,:] ?[*?][}>,[]/.test(typesIn(value));
        if (loc && (hasAny || /@ts-(ignore|nocheck|expect-error)/.test(value)))
          context.report({ loc, message: 'This disables type checking. Use Api<"Name"> or unknown.' });
      }
    },
  }),
};

/**
 * Rejects a request that is written as an object, because the type checker would not see its route.
 * @type {import("eslint").Rule.RuleModule}
 */
const typedRequests = {
  create: (context) => ({
    /** @param {import("eslint").Rule.Node} node */
    "ObjectExpression:has(> [key.name='path'][shorthand=false]) > [key.name='method'][value.type='Literal']"(node) {
      context.report({ node, message: "Use request(method, path), which checks the route." });
    },
  }),
};

export const rules = { "layered-imports": layeredImports, "no-any": noAny, "typed-requests": typedRequests };
