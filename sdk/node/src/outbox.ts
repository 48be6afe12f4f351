import { inspect } from "node:util";

import { checkOptions } from "./check-options.js";
import { currentResponder } from "./client/interception.js";
import { checkIsData, submissionBody } from "./encode.js";
import { withTraceparent } from "./tracing.js";
import type { Submission } from "./types.js";

/** A single PostgreSQL connection, such as a `Client` or `PoolClient` of the pg package. */
export interface Connection {
	query(text: string, values: string[]): PromiseLike<unknown>;
	/** Only a pool has this property. Declaring it makes passing a pool a compile error. */
	totalCount?: never;
}

/** Options for {@link enqueue}. */
export interface Options {
	/** The lowercase name of the table, optionally with a schema. Defaults to "orrery_outbox". */
	table?: string;
}

const tableName = /^([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}$/;

/**
 * Inserts a job into the outbox table as part of the connection's current transaction. It never
 * commits. After you commit, the relay submits the job. Outside a transaction, PostgreSQL commits the
 * row immediately. `unique`, `debounce` and `collect` require the relay's `--allow-merging` flag. Under
 * `recordJobs`, the job is recorded instead of inserted.
 *
 * @throws TypeError if `connection` is a pool, or the submission or table name is invalid.
 */
export async function enqueue(connection: Connection, submission: Submission, options: Options = {}): Promise<void> {
	checkOptions(options, ["table"]);
	const { table = "orrery_outbox" } = options;
	if (typeof connection?.query !== "function") {
		throw new TypeError(
			"the connection has no query method: pass a pg client, or use outbox.encode with another driver",
		);
	}
	if (connection.totalCount !== undefined) {
		throw new TypeError(
			"a pool would insert the job outside your transaction: pass the client from pool.connect() on which you ran BEGIN",
		);
	}
	if (typeof table !== "string" || !tableName.test(table)) {
		throw new TypeError(
			`invalid table name ${inspect(table)}: use a lowercase name such as orrery_outbox or app.outbox`,
		);
	}

	const job = encode(submission);
	const responder = currentResponder();
	if (responder) {
		responder({ method: "POST", path: "/v1/jobs", jobs: [submission] });
		return;
	}

	const quotedTable = `"${table.replace(".", '"."')}"`;
	await connection.query(`INSERT INTO ${quotedTable} (job) VALUES ($1)`, [job]);
}

/**
 * Returns the JSON text for the outbox's `job` column, for use with other drivers and ORMs. Unlike
 * JSON.stringify, it converts durations, IDs and binary payloads to the API's formats. Bind it as
 * `$1::text::json`, so that the driver does not encode it a second time.
 *
 * @throws TypeError if the submission has no type.
 */
export function encode(submission: Submission): string {
	checkIsData(submission, "Submission");
	if (typeof submission?.type !== "string" || submission.type === "") {
		throw new TypeError("the submission has no type: pass an object such as { type, payload }");
	}
	return submissionBody(withTraceparent(submission));
}
