import { checkOptions } from "../../check-options.js";
import type { Duration } from "../../scalars.js";
import { checkName } from "../options.js";
import type { StepWait } from "../protocol.js";
import { NoSignalError } from "./errors.js";
import type { Operation, Pause, Send } from "./open-step.js";
import { parseDuration, parseTimeout, type Cancellable, type WaitOptions } from "./options.js";

export function sleepStep(duration: Duration, options: Cancellable): Operation {
	checkOptions(options, ["signal"]);
	const wait = { timeout_ms: parseDuration(duration) };
	return {
		kind: "sleep",
		needsPoll: true,
		passive: true,
		cancel: options.signal,
		advance: (send) => register(wait, send),
		decode() {},
	};
}

export function waitStep(name: string, signalName: string, options: WaitOptions): Operation {
	checkName("signal name", signalName);
	checkOptions(options, ["timeout", "signal"]);
	const wait = { signal: signalName, timeout_ms: parseTimeout(options.timeout) };
	return {
		kind: "wait",
		signals: [signalName],
		needsPoll: true,
		passive: true,
		unlimited: wait.timeout_ms === undefined,
		cancel: options.signal,
		advance: (send) => register(wait, send),
		decode({ result, error }) {
			if (error) {
				throw new NoSignalError(name, signalName);
			}
			return result ?? null;
		},
	};
}

async function register(wait: StepWait, send: Send): Promise<Pause> {
	const ack = await send({ wait });
	return { phase: "waiting", ms: ack?.remaining_ms };
}
