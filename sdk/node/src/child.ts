import { checkOptions } from "./check-options.js";
import type { PayloadArguments } from "./payload.js";
import type { Duration } from "./scalars.js";
import type { JobOptions, Task } from "./task.js";

/** A stored workflow that a handler can run as a child. Create one with {@link workflow}. */
export interface WorkflowRef<Input = unknown, Output = unknown> {
	readonly workflow: string;
	/** Defaults to the latest. An older version fails the parent job, unless the latest sets `allow_old_versions`. */
	readonly version?: number | undefined;
	/** Never set. It carries the types. */
	readonly "~workflow"?: (input: Input) => Output;
}

/** Refers to a stored workflow, for use in place of a task in `job.invoke` and the other child steps. */
export const workflow = <Input = unknown, Output = unknown>(
	name: string,
	options: Pick<WorkflowRef, "version"> = {},
): WorkflowRef<Input, Output> => {
	checkOptions(options, ["version"]);
	return { ...options, workflow: name };
};

/** What a child runs: a task, a workflow, or the name of a job type, whose handler can be in any language. */
export type ChildTarget<Input = unknown, Result = unknown> =
	Task<any, Result, Input> | WorkflowRef<Input, Result> | string;

/** One child of `job.map` or `job.race`. Create one with {@link child}. */
export interface Child<Result = unknown> {
	readonly target: ChildTarget<any, any>;
	readonly payload: unknown;
	readonly options?: JobOptions;
	/** Never set. It carries the type. */
	readonly "~result"?: [Result];
}

/** Describes a child without starting it. `options` override the task's defaults. A workflow takes no options. */
export function child<Result, Input = unknown>(
	target: ChildTarget<Input, Result>,
	...[payload, options]: PayloadArguments<NoInfer<Input>, JobOptions>
): Child<Result> {
	return { target, payload, options };
}

/** A branch of `job.race` that wins when a signal arrives. Create one with {@link signal}. */
export interface SignalBranch<Payload = unknown> {
	readonly signal: string;
	/** Never set. It carries the type. */
	readonly "~payload"?: [Payload];
}

/** A branch of `job.race` that wins after a delay. Create one with {@link timer}. */
export interface TimerBranch {
	readonly timer: Duration;
}

export type RaceBranch = Child | SignalBranch | TimerBranch;

/** Describes a signal for `job.race`. The signal is consumed only if it wins. */
export const signal = <Payload = unknown>(name: string): SignalBranch<Payload> => ({ signal: name });

/** Describes a deadline for `job.race`, in milliseconds or as a string such as "2d". It starts when the job first reaches the race. */
export const timer = (duration: Duration): TimerBranch => ({ timer: duration });
