// Mistakes that the type checker must reject. This file is only checked, and never runs.

import { get, path, request, send } from "../web/lib/api.js";
import { loaded } from "../web/lib/components.js";
import { useList } from "../web/lib/list.js";
import { useResource } from "../web/lib/resource.js";
import { table } from "../web/lib/table.js";

const job = path("/v1/jobs/{id}", 1);
const { rows } = useList("/v1/runs", { items: "runs", key: (run) => String(run.id) });

// @ts-expect-error: a misspelled route
get("/v1/queus");
// @ts-expect-error: a misspelled pattern
path("/v1/job/{id}", 1);
// @ts-expect-error: a missing path parameter
path("/v1/jobs/{id}/signals/{name}", 1);
// @ts-expect-error: a pattern instead of a path
get("/v1/jobs/{id}");
// @ts-expect-error: a method that the route does not have
request("PUT", job);
// @ts-expect-error: a misspelled query parameter
useResource("/v1/jobs", { query: { limit: 1, terse: true } });
// @ts-expect-error: a misspelled field of a request
request("PATCH", job, { body: { queue: "mail", priorty: 1 } });
// @ts-expect-error: a misspelled field of a response
send(request("PATCH", job)).then((j) => j.stat);
// @ts-expect-error: a misspelled field of a resource
loaded(useResource(job), (j) => j.stat);
// @ts-expect-error: a list that the response does not have
useList("/v1/runs", { items: "jobs", key: String });
// @ts-expect-error: a misspelled field of a row
table({ label: "Runs", rows, rowKey: String, columns: [{ title: "State", cell: (run) => run.stat }] });
