import { checkOptions, givenOptions, rejectOptions } from "../../check-options.js";
import type { Child } from "../../child.js";
import { submissionBody } from "../../encode.js";
import { parseData } from "../../json.js";
import { setImmediate } from "../../real-time.js";
import { checkJobOptions, defineTask, type JobOptions } from "../../task.js";
import { withTraceparent } from "../../tracing.js";
import { encodeData } from "../../value.js";
import { describe } from "../outcomes.js";
import type { ChildInput } from "./digest.js";

const maxPageChildren = 500;
const maxPageBytes = 512 << 10;
export const maxPayloadBytes = 1 << 20;
/** Keeps a message with one child below the size limit of a frame. */
const maxChildBytes = maxPayloadBytes + maxPageBytes;

/** Returns each child as JSON, and the input that the handler passed to it. Rejects if a child is invalid. */
export async function encodeChildren(
	step: string,
	children: Iterable<Child>,
	shared: JobOptions | undefined,
): Promise<{ bodies: string[]; inputs: ChildInput[] }> {
	const bodies: string[] = [];
	const inputs: ChildInput[] = [];
	for (const child of children) {
		try {
			const payload: unknown = parseData(encodeData(child.payload) ?? "null");
			const { body, type } = await encodeChild(child, shared);
			checkSize(body);
			inputs.push({ type, payload });
			bodies.push(body);
		} catch (cause) {
			throw new TypeError(`step "${step}": child ${bodies.length} is invalid: ${describe(cause)}`);
		}
		if (bodies.length % maxPageChildren === 0) {
			await new Promise(setImmediate); // let other handlers run
		}
	}
	return { bodies, inputs };
}

/** Returns the body of a job that undoes a step. Rejects if it is invalid. */
export async function encodeCompensation(child: Child | undefined): Promise<unknown> {
	if (!child?.target) {
		throw new TypeError("compensate must return child(task, payload)");
	}
	if (typeof child.target !== "string" && "workflow" in child.target) {
		throw new TypeError("a compensation cannot be a workflow; use a task that invokes the workflow");
	}

	const { body } = await encodeChild(child, undefined);
	checkSize(body);
	return parseData(body);
}

function checkSize(body: string): void {
	if (Buffer.byteLength(body) > maxChildBytes) {
		throw new RangeError(`it is too large; a payload can have ${maxPayloadBytes} bytes`);
	}
}

async function encodeChild(child: Child, shared: JobOptions | undefined): Promise<{ body: string; type: string }> {
	const { target, payload, options } = child;
	checkJobOptions(shared ?? {});
	checkJobOptions(options ?? {});

	const task = typeof target === "string" ? defineTask(target) : target;
	if (!task) {
		throw new TypeError("it has no task; in a list of children, use child(task, payload)");
	}
	checkOptions(child, ["target", "payload", "options", "~result"]);

	if ("workflow" in task) {
		const given = { ...shared, ...options };
		rejectOptions(
			givenOptions(given, Object.keys(given) as (keyof JobOptions)[]),
			"on a workflow; set job options in its steps",
		);
		return {
			body: encodeData(withTraceparent({ ...task, input: payload }))!,
			type: `workflow ${task.workflow}`,
		};
	}

	const submission = await task.submission(payload, { ...shared, ...options });
	return { body: submissionBody(withTraceparent(submission)), type: task.type };
}

/** Returns the JSON array of the children from `offset` on that fit in one message, or undefined if none remain. */
export function pageAt(bodies: readonly string[], offset: number): string | undefined {
	const page: string[] = [];
	let bytes = 1;
	for (const body of bodies.slice(offset, offset + maxPageChildren)) {
		bytes += Buffer.byteLength(body) + 1;
		if (bytes > maxPageBytes && page.length > 0) {
			break;
		}
		page.push(body);
	}
	return page.length > 0 ? `[${page.join()}]` : undefined;
}
