// A call is never stored or replayed, so its steps and sleeps are ordinary code.

import { randomBytes } from "node:crypto";

import { checkOptions, givenOptions, warnAboutOptions } from "../../check-options.js";
import { requestBody } from "../../encode.js";
import type { Duration } from "../../scalars.js";
import { maxTimerDelay, sleep } from "../../timers.js";
import { outcomeFromError } from "../outcomes.js";
import { parseEffect, type Effect } from "./effect.js";
import { cancelledByHandler, StepError } from "./errors.js";
import { checkArguments, eitherSignal, supervise, type Supervisor } from "./function-step.js";
import {
	parseDuration,
	type Cancellable,
	type CleanupOptions,
	type StepFunction,
	type StepOptions,
} from "./options.js";
import { recordResult, restoreResult } from "./results.js";

/** Runs a step's function once. `stop` is the call's signal. */
export async function stepInCall(
	name: string,
	fn: StepFunction,
	options: StepOptions & Effect,
	stop: AbortSignal,
	context: Supervisor,
): Promise<unknown> {
	checkArguments(name, fn, options);
	if (parseEffect(name, options).compensate) {
		throw new Error("a call cannot compensate a step; submit a job instead");
	}
	requestBody("RetryPolicy", options.retry ?? {}); // rejects an unknown option
	warnAboutOptions(
		givenOptions(options, ["maxAttempts", "retry"]),
		"on a step in a call, which runs once; submit a job instead",
	);

	return runOnce(name, supervise(name, fn, options, context), options.signal, stop);
}

async function runOnce(
	name: string,
	fn: StepFunction,
	cancel: AbortSignal | undefined,
	stop: AbortSignal,
): Promise<unknown> {
	const signal = eitherSignal(stop, cancel);
	try {
		signal.throwIfAborted();
		const value = await fn({ key: randomBytes(16).toString("hex"), attempt: 1, signal });
		return restoreResult(name, recordResult(name, value));
	} catch (error) {
		stop.throwIfAborted();
		throw new StepError(name, signal.aborted ? cancelledByHandler : outcomeFromError(error, undefined)!.error!);
	}
}

export async function sleepInCall(
	name: string,
	duration: Duration,
	options: Cancellable,
	stop: AbortSignal,
): Promise<void> {
	checkOptions(options, ["signal"]);
	const ms = Math.min(parseDuration(duration), maxTimerDelay);
	await runOnce(name, ({ signal }) => sleep(ms, signal), options.signal, stop);
}

export async function allowCleanupInCall(options: CleanupOptions): Promise<void> {
	checkOptions(options, ["timeout"]);
	warnAboutOptions(givenOptions(options, ["timeout"]), "on allowCleanup in a call; submit a job instead");
}
