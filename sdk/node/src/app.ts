import { checkOptions } from "./check-options.js";
import type { Client } from "./client/client.js";
import { requestBody } from "./encode.js";
import { parseData, stringifyData } from "./json.js";
import type { PayloadArguments } from "./payload.js";
import { catchRejection } from "./promises.js";
import { checkJobOptions, createTask, defineTask, type Task, type TaskDefaults } from "./task.js";
import type { ScheduleDefinition, Submission } from "./types.js";
import { clone } from "./value.js";

/** The other fields of a schedule, such as `timezone` and `overlap`. `job` overrides the task's defaults. */
export type ScheduleOptions = Omit<ScheduleDefinition, "name" | "expressions" | "template" | "workflow" | "input"> & {
	job?: TaskDefaults;
};

/** A change that {@link App.applySchedules} made. "adopt" adds an existing schedule to the set. */
export interface ScheduleChange {
	action: "create" | "update" | "delete" | "adopt";
	name: string;
	warnings?: string[];
}

/** Holds the default options, enqueue hooks and schedules of an application's tasks. */
export class App {
	readonly #defaults: TaskDefaults;
	readonly #hooks: ((submission: Submission) => void)[] = [];
	readonly #schedules = new Map<string, () => Promise<object>>();

	/** Each option of a task or job replaces the same option in `taskDefaults`, but resources merge by name. */
	constructor(options: { taskDefaults?: TaskDefaults } = {}) {
		checkOptions(options, ["taskDefaults"]);
		this.#defaults = options.taskDefaults ?? {};
	}

	/** Like {@link defineTask}, but the task uses this app's defaults and enqueue hooks. */
	readonly task = ((type: string, options: TaskDefaults = {}): Task =>
		createTask(type, options, this.#defaults, (submission) => this.#runHooks(submission))) as typeof defineTask;

	/**
	 * Registers a synchronous function that can modify each submission of this app's tasks, or throw to
	 * reject it. Hooks run in order, in the caller's async context. They do not run for declared schedules.
	 */
	onEnqueue(hook: (submission: Submission) => void): void {
		this.#hooks.push(hook);
	}

	/** Declares a schedule, which {@link applySchedules} stores. Throws if the name is already declared. */
	schedule<P, R, Input>(
		name: string,
		expressions: ScheduleDefinition["expressions"],
		task: Task<P, R, Input>,
		...[payload, options]: PayloadArguments<NoInfer<Input>, ScheduleOptions>
	): void {
		if (this.#schedules.has(name)) {
			throw new Error(`the schedule ${name} is already declared; use another name`);
		}

		const given: ScheduleOptions = options ?? {};
		checkOptions(given, [
			"timezone",
			"overlap",
			"catchUp",
			"description",
			"start",
			"end",
			"exclude",
			"jitter",
			"runAs",
			"job",
		]);
		const { job = {}, ...fields } = given;
		checkJobOptions(job);
		requestBody("ScheduleDefinition", { ...fields, template: job }); // reports an invalid option at its declaration

		this.#schedules.set(name, async () => {
			const template = await defineTask(task.type, task.defaults).submission(payload, job); // without the hooks
			await task.parse?.(clone(template.payload));
			return { ...fields, expressions, template };
		});
	}

	/**
	 * Stores the declared schedules, and deletes those that the app no longer declares. Call it once
	 * per deployment, with a name that only this app uses. The client needs the operator role for the
	 * queues or types of those schedules. Paused schedules stay paused.
	 * It rejects without making changes if a schedule is invalid or none is declared.
	 * The schedules belong to the resource set `<appName>.schedules`.
	 */
	async applySchedules(client: Client, appName: string): Promise<ScheduleChange[]> {
		if (!appName) {
			throw new TypeError('the app name is missing; pass a name that only this app uses, such as "shop"');
		}
		if (this.#schedules.size === 0) {
			throw new Error("the app declares no schedules; to delete the last one, run `orrery schedule rm NAME`");
		}

		const files = await Promise.all(
			[...this.#schedules].map(async ([name, define]) => {
				const fields = parseData(requestBody("ScheduleDefinition", await define())) as object;
				return { path: name, content: stringifyData({ name, ...fields }) };
			}),
		);

		const body = { set: `${appName}.schedules`, prune: true, default_kind: "schedule", files };
		const { changes } = await client.request<{ changes: ScheduleChange[] }>("POST", "/v1/apply", { body });
		return changes;
	}

	#runHooks(original: Submission): Submission {
		const submission = clone(original); // the original shares objects with the defaults
		for (const hook of this.#hooks) {
			if (catchRejection(hook(submission))) {
				throw new TypeError("an onEnqueue hook returned a promise; use a synchronous function");
			}
		}
		return submission;
	}
}
