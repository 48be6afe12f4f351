import { AsyncLocalStorage } from "node:async_hooks";

import type { Handler, Parser } from "../agent/host/handlers.js";
import { StopError } from "../agent/outcomes.js";
import { parseDuration } from "../agent/steps/options.js";
import { checkCamelCase, checkOptions } from "../check-options.js";
import { interception, type Responder } from "../client/interception.js";
import { requestBody } from "../encode.js";
import { OrreryError } from "../errors.js";
import type { HandlerRun, RunHandlerOptions } from "./handler-run.js";
import { SimulatedJob } from "./simulated-job.js";
import { Simulation } from "./simulation.js";

const rejectRequest: Responder = ({ method, path }) => {
	const detail = `a handler under runHandler cannot send ${method} ${path} to a cluster; use recordJobs or startTestNode`;
	throw new OrreryError({ status: 400, code: "not_recorded", detail });
};

/**
 * Runs a job on the current thread, without a node. The payload, result and steps are converted to JSON
 * as in a real job. A failure of the handler is returned, not thrown. A client's requests throw,
 * unless `recordJobs` or a node from `startTestNode` receives them.
 *
 * The job is suspended at every sleep, wait, child step and backoff, and the handler then runs again from
 * the top. Time is virtual, so a long sleep ends immediately. Steps are retried, but an error or snooze
 * outside a step ends the run. The `timeout` of a step's function passes in real time.
 *
 * Children run one at a time, under the same rules. A child without a handler in `children` fails its
 * parent, unless it is detached. A cancelled child can clean up. Its parent does not wait for that, but
 * `runHandler` does.
 *
 * A saga is rolled back as on a node, and its compensations run as children. If one has no handler, `runHandler` rejects.
 */
export function runHandler<Payload, Result>(
	handler: Handler<Payload, Result>,
	payload?: Payload,
	options?: RunHandlerOptions<Payload>,
): Promise<HandlerRun<Awaited<Result>>>;
/** With `parse`, the payload is the producer's input, and the handler receives the output of `parse`. */
export function runHandler<Payload, Result>(
	handler: Handler<Payload, Result>,
	payload: unknown,
	options: RunHandlerOptions<Payload> & { parse: Parser<Payload> | undefined },
): Promise<HandlerRun<Awaited<Result>>>;
export async function runHandler<Payload, Result>(
	handler: Handler<Payload, Result>,
	payload?: unknown,
	options: RunHandlerOptions<Payload> = {},
): Promise<HandlerRun<Awaited<Result>>> {
	checkOptions(options, [
		"job",
		"steps",
		"codeChanged",
		"children",
		"onFailure",
		"signals",
		"retry",
		"orderingKey",
		"cancelAfter",
		"maxContinuations",
		"maxReplays",
		"input",
		"signal",
		"parse",
		"middleware",
	]);
	Object.keys(options.job ?? {}).forEach(checkCamelCase);
	requestBody("RetryPolicy", options.retry ?? {}); // rejects an unknown option

	const { signal, signals = [], cancelAfter } = options;
	const simulation = new Simulation(signals);
	const job = new SimulatedJob(simulation, handler as Handler, payload, options as RunHandlerOptions);
	if (cancelAfter !== undefined) {
		simulation.after(parseDuration(cancelAfter), () => job.cancel());
	}

	const stop = () => {
		const cause: unknown = signal!.reason;
		if (cause instanceof StopError) {
			job.stop(cause.reason);
		} else {
			job.cancel();
		}
	};
	signal?.addEventListener("abort", stop);
	if (signal?.aborted) {
		stop();
	}
	interception.simulation ??= new AsyncLocalStorage<Responder>();
	await (interception.simulation as AsyncLocalStorage<Responder>).run(rejectRequest, () => simulation.run(job));
	signal?.removeEventListener("abort", stop);

	const run = job.run as HandlerRun<Awaited<Result>>;
	const { onFailure, children, parse, middleware } = options;
	const owesRollback = run.error?.kind === "saga_undecided" || run.error?.kind === "compensation_failed";
	if (onFailure && !owesRollback && (run.outcome === "failed" || run.outcome === "timed_out")) {
		const { id = "1", queue = "default", metadata = {}, priority = 4, correlationId } = options.job ?? {};
		const error = run.error && { kind: run.error.kind, message: run.error.message };
		const failureOf = { id, state: run.outcome, error };
		const details = { queue, priority, correlationId, metadata, maxAttempts: 25, failureOf };
		run.failureHandler = await runHandler(onFailure, payload, { job: details, children, parse, middleware });
	}
	return run;
}
