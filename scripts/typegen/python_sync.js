// Derives the Python SDK's synchronous client from the asynchronous one, by removing async and await.

import { readFileSync, readdirSync } from "node:fs";

const clientDirectory = "sdk/python/orrery/_client";
const sourceDirectory = new URL(`../../${clientDirectory}/aio/`, import.meta.url);

// These files are written by hand for each client.
const handwritten = ["__init__.py", "runtime.py"];

const replacements = [
  [/\basync (def|for|with)\b/g, "$1"],
  [/\bawait /g, ""],
  [/\bAsyncGenerator\[(.*), None\]/g, "Generator[$1, None, None]"],
  [/\bAsync(?=[A-Z])/g, ""],
  [/\b(__)?a(enter|exit|close|closing|next|iter)(__)?\b/g, "$1$2$3"],
  [/\bhandle_async_request\b/g, "handle_request"],
  [/\bAn asyncio client\b/g, "A synchronous client"],
  [/\bfrom \.(?!runtime)(\w+) import/g, "from .$1_gen import"],
];

function convert(name) {
  let text = readFileSync(new URL(name, sourceDirectory), "utf8");
  for (const [pattern, replacement] of replacements) text = text.replace(pattern, replacement);
  return `# Code generated from ../aio/${name} by scripts/typegen/generate-types.sh. DO NOT EDIT.\n\n${text}`;
}

/** Maps the path of each file of the synchronous client to a function that returns its text. */
export const pythonSyncClient = Object.fromEntries(
  readdirSync(sourceDirectory)
    .filter((name) => name.endsWith(".py") && !handwritten.includes(name))
    .map((name) => [`${clientDirectory}/sync/${name.replace(".py", "_gen.py")}`, () => convert(name)]),
);
