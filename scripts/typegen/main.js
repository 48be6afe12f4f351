// Writes the generated files. With --check it writes nothing, and fails if a file is out of date.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { pythonSyncClient } from "./python_sync.js";
import { pythonRecords, pythonRequests } from "./python_types.js";
import { dashboardConstants, dashboardTypes, nodeRequests, nodeResponses } from "./typescript.js";

const generators = {
  "httpapi/dashboard/web/lib/api_gen.d.ts": dashboardTypes,
  "httpapi/dashboard/web/lib/api_gen.js": dashboardConstants,
  "sdk/node/src/requests_gen.ts": nodeRequests,
  "sdk/node/src/responses_gen.ts": nodeResponses,
  "sdk/python/orrery/_submission_gen.py": pythonRequests,
  "sdk/python/orrery/_client/records_gen.py": pythonRecords,
  ...pythonSyncClient,
};

for (const [path, generate] of Object.entries(generators)) {
  const file = new URL(`../../${path}`, import.meta.url);
  const text = await generate();
  if (existsSync(file) && readFileSync(file, "utf8") === text) continue;
  if (process.argv.includes("--check")) {
    console.error(`${path} is out of date; run scripts/typegen/generate-types.sh`);
    process.exitCode = 1;
  } else {
    writeFileSync(file, text);
    console.log(`wrote ${path}`);
  }
}
