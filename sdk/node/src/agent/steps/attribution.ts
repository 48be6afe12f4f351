import { describe, findCause, JobError, outcomeFromError, type Failure } from "../outcomes.js";
import { isRecordedError, type RecordedError } from "./errors.js";

const maxWrappedErrors = 100;

/** Traces a handler's error to the step that caused it. The cluster uses that step to plan a retry. */
export class Attribution {
	readonly #delivered: RecordedError[] = [];

	/** Notes an error that a step has thrown to the handler. */
	add(error: RecordedError): void {
		this.#delivered.push(error);
	}

	/** Returns the name of the step whose error `thrown` is, wraps or quotes. */
	stepOf(thrown: unknown): string | undefined {
		return (findWrapped(thrown) ?? this.#findQuoted(describe(thrown)))?.step;
	}

	/** Completes the failure that the handler caused by throwing `thrown`. */
	annotate(failure: Failure, thrown: unknown): Failure {
		const wrapped = findWrapped(thrown);
		if (wrapped && !findCause(thrown, JobError)) {
			// The error is part of an AggregateError, and another attempt would only replay it.
			const { kind } = outcomeFromError(wrapped, undefined)!.error!;
			return { ...failure, kind, permanent: true, step: wrapped.step };
		}
		return { ...failure, step: this.stepOf(thrown) };
	}

	#findQuoted(text: string): RecordedError | undefined {
		const whole = this.#delivered.findLast((error) => text.includes(error.message));
		return (
			whole ?? this.#delivered.findLast((error) => "detail" in error && error.detail && text.includes(error.detail))
		);
	}
}

/** Searches the causes and aggregated errors, nearest first. */
function findWrapped(thrown: unknown): RecordedError | undefined {
	const queue = [thrown];
	try {
		for (const error of queue) {
			if (isRecordedError(error)) {
				return error;
			}
			if (error instanceof Error && queue.length < maxWrappedErrors) {
				queue.push(error.cause, ...(error instanceof AggregateError ? error.errors.slice(0, maxWrappedErrors) : []));
			}
		}
	} catch {
		// The thrown value has a getter that throws.
	}
	return undefined;
}
