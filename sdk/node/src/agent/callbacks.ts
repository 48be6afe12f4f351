import { tokenSource } from "../address.js";
import { catchRejection } from "../promises.js";
import { toJSON } from "../value.js";
import { guardLogger, streamLogger, type Logger } from "./logger.js";
import type { CoreConfig, ToApplication } from "./messages.js";
import type { AgentOptions } from "./options.js";
import { describe } from "./outcomes.js";
import { maxTwinBytes, type AttemptRef } from "./protocol.js";

/** Calls the application's logger, hooks and other callbacks for the core thread. */
export class Callbacks implements ToApplication {
	readonly token: () => string;
	/** Aborted when the agent has stopped. */
	readonly lifetime = new AbortController();
	twinHandler: ((desired: never, signal: AbortSignal) => unknown) | undefined;
	readonly #logger: Logger;

	constructor(private readonly options: AgentOptions) {
		this.token = tokenSource(options.token ?? "");
		this.#logger = options.logger ? guardLogger(options.logger) : streamLogger(process.stderr);
	}

	get present(): CoreConfig["callbacks"] {
		return {
			recorded: typeof this.options.hooks?.recorded === "function",
			gauges: Boolean(this.options.gauges),
			twin: Boolean(this.twinHandler),
		};
	}

	log(level: keyof Logger, text: string): void {
		this.#logger[level](text);
	}

	connected(addr: string): void {
		this.#guard("the connected hook", () => this.options.hooks?.connected?.(addr));
	}

	disconnected(addr: string, reason: string): void {
		this.#guard("the disconnected hook", () => this.options.hooks?.disconnected?.(addr, new Error(reason)));
	}

	recorded({ job, fence }: AttemptRef, accepted: boolean): void {
		this.#guard("the recorded hook", () => this.options.hooks?.recorded?.({ id: job, fence }, accepted));
	}

	dropped({ job, fence }: AttemptRef): void {
		this.#guard("the dropped hook", () => this.options.hooks?.dropped?.({ id: job, fence }));
	}

	gauges(): Record<string, number> {
		const gauges = this.#guard("the gauges function", () => this.options.gauges?.()) ?? {};
		return Object.fromEntries(Object.entries(gauges).filter(([, n]) => !catchRejection(n) && Number.isFinite(n)));
	}

	async applyTwin(desired: unknown): Promise<string> {
		return encodeTwinState(await this.twinHandler!(desired as never, this.lifetime.signal));
	}

	/** Calls a function without awaiting it. If it throws or rejects, the agent logs a warning. */
	#guard<T>(name: string, callback: () => T): T | undefined {
		const warn = (error: unknown) => this.#logger.warn(`${name} failed: ${describe(error)}`);
		try {
			const result = callback();
			return catchRejection(result, warn) ? undefined : result;
		} catch (error) {
			warn(error);
			return undefined;
		}
	}
}

/** Encodes a reported state. Throws TypeError unless it is a JSON object within the size limit. */
export function encodeTwinState(state: unknown): string {
	try {
		const json = toJSON(state, maxTwinBytes);
		if (!json?.startsWith("{")) {
			throw new TypeError("it must be an object");
		}
		return json;
	} catch (cause) {
		throw new TypeError(`invalid reported state for the twin: ${describe(cause)}`, { cause });
	}
}
