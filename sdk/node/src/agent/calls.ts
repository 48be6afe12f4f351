import type { Progress } from "../documents.js";
import type { Execute } from "./executor.js";
import { completed, failed, StopError, type Outcome } from "./failures.js";
import type { Call, Message } from "./frames.js";
import { RunningJob, type Reporter } from "./job.js";
import { CallInput, chunkCost, encodePart } from "./streams.js";

const maxTimer = 2 ** 31 - 1;

type Send = (message: string) => void;

/**
 * The calls that the agent answers: with the handlers of jobs, beside them, and only as long as the connection
 * lasts over which they came.
 */
export class Calls {
	readonly #open = new Map<string, OpenCall>();
	readonly #running = new Set<OpenCall>();

	constructor(
		readonly handlers: ReadonlyMap<string, Execute>,
		readonly draining: () => boolean,
		readonly send: Send,
		readonly answered: () => void,
	) {}

	/** No handler runs, also none that was called over a former connection. */
	get idle(): boolean {
		return this.#running.size === 0;
	}

	/** Has the handler of a call's type answer it. */
	begin(m: Call): void {
		const id = String(m.call);
		const handler = this.handlers.get(m.type);
		const refuse = (kind: string, message: string) => {
			if (!m.forget) {
				this.send(reply(id, { outcome: "failed", error: { kind, message } }));
			}
		};
		if (!handler) {
			refuse("no_handler", `the agent has no handler for the type "${m.type}"`);
		} else if (this.draining()) {
			refuse("draining", "the agent is draining");
		} else {
			const call = new OpenCall(id, m, this.send);
			this.#open.set(id, call);
			this.#running.add(call);
			void call.answer(handler, m).finally(() => {
				this.#running.delete(call);
				this.answered();
				if (this.#open.get(id) === call) {
					this.#open.delete(id);
				}
			});
		}
	}

	/** Gives a call new credit. */
	credit({ call, bytes }: NonNullable<Message["credit"]>): void {
		this.#open.get(String(call))?.allow(bytes);
	}

	/** Keeps what a caller sends for the handler. */
	input(chunk: NonNullable<Message["chunk"]>): void {
		this.#open.get(String(chunk.call))?.received?.add(chunk);
	}

	/** Ends a call for which nobody waits any more. */
	hangUp({ call, reason }: NonNullable<Message["hangup"]>): void {
		this.#open.get(String(call))?.leave("cancelled", reason);
	}

	/**
	 * Ends all calls but those for which nobody ever waited. Their handlers may take longer, and say nothing more:
	 * the next connection gives their numbers to other calls.
	 */
	disconnected(): void {
		for (const call of this.#open.values()) {
			call.disconnected();
		}
		this.#open.clear();
	}

	/** Tells all handlers to stop, because the agent ends. */
	stop(): void {
		for (const call of this.#running) {
			call.leave("stopped");
		}
	}
}

const reply = (id: string, { result, ...fields }: Outcome) =>
	`{"reply":{"call":${id},${JSON.stringify(fields).slice(1, -1)}${result === undefined ? "" : `,"result":${result}`}}}`;

/** Something that a handler has said, which waits for credit. */
interface Chunk {
	part: string;
	cost: number;
	done(): void;
}

/** Lines that wait for credit, at most; of more the newest are left out. */
const maxWaiting = 10_000;

/** One call. What its handler says goes to whoever waits for the answer, in order. */
class OpenCall implements Reporter {
	readonly #stop = new AbortController();
	#credit: number;
	/** Nobody listens any more, or ever did. */
	#ended: boolean;
	#waiting: Chunk[] = [];
	readonly received: CallInput | undefined;

	constructor(
		readonly id: string,
		m: Call,
		readonly tell: Send,
	) {
		this.#credit = m.credit ?? 0;
		this.#ended = m.forget ?? false;
		this.received = m.input ? new CallInput() : undefined;
	}

	async answer(handler: Execute, m: Call): Promise<void> {
		const timer = m.timeout_ms && m.timeout_ms <= maxTimer ? setTimeout(() => this.leave("timeout"), m.timeout_ms) : undefined;
		let outcome: Outcome | undefined;
		try {
			// As for jobs, whatever came with this one is taken first.
			await new Promise(setImmediate);
			outcome = completed(await handler(new RunningJob(details(m), this.#stop.signal, this)));
			await this.room();
		} catch (error) {
			outcome = failed(error, this.#stop.signal.reason as StopError | undefined);
		}
		clearTimeout(timer);
		if (outcome?.error?.kind === "no_handler" || outcome?.error?.kind === "draining") {
			// These kinds mean that no handler ran, so the node would try another agent.
			outcome.error.kind = `handler_${outcome.error.kind}`;
		}
		if (!this.#ended) {
			this.#ended = true;
			this.tell(reply(this.id, outcome ?? { outcome: "cancelled", error: { kind: "cancelled", message: "the agent is stopping" } }));
		}
		this.#write();
	}

	allow(bytes: number): void {
		this.#credit += bytes;
		this.#write();
	}

	leave(why: "cancelled" | "timeout" | "stopped", reason?: string): void {
		this.#stop.abort(new StopError(why, reason));
		this.#write();
	}

	disconnected(): void {
		if (!this.#ended) {
			this.#ended = true;
			this.leave("cancelled", "the connection to the caller is lost");
		}
	}

	/** Sends what there is credit for. When nobody listens any more the rest is forgotten. */
	#write(): void {
		const over = () => this.#ended || this.#stop.signal.aborted;
		while (this.#waiting.length > 0 && (this.#credit > 0 || over())) {
			const { part, cost, done } = this.#waiting.shift()!;
			if (!over()) {
				this.#credit -= cost;
				this.tell(`{"chunk":{"call":${this.id},${part}}}`);
			}
			done();
		}
	}

	#say(part: string, cost: number): Promise<void> {
		return new Promise((done) => {
			this.#waiting.push({ part, cost: chunkCost + cost, done });
			this.#write();
		});
	}

	async send(value: unknown): Promise<void> {
		const part = encodePart(value);
		this.#stop.signal.throwIfAborted();
		if (part) {
			await this.#say(part.field, part.size);
		}
		this.#stop.signal.throwIfAborted();
	}

	async *input(): AsyncGenerator<unknown> {
		yield* this.received?.read(this.#stop.signal, (bytes) => this.tell(`{"credit":{"call":${this.id},"bytes":${bytes}}}`)) ?? [];
	}

	line(level: string, text: string, more: boolean): void {
		if (this.#waiting.length < maxWaiting) {
			const line = { time_ms: Date.now(), level, text, ...(more ? { more } : {}) };
			void this.#say(`"line":${JSON.stringify(line)}`, Buffer.byteLength(text));
		}
	}

	/** Resolves when everything was sent that was said so far. */
	async room(): Promise<void> {
		const last = this.#waiting.at(-1);
		if (last) {
			const { done } = last;
			await new Promise<void>((resolve) => (last.done = () => (done(), resolve())));
		}
	}

	/** Only the newest progress counts, so one for which there is no credit is left out. */
	progress(progress: Progress): void {
		if (this.#credit > 0) {
			void this.#say(`"progress":${JSON.stringify(progress)}`, 0);
		}
	}

	/** Nobody gets what is stored: a call has no next attempt. */
	async checkpoint(): Promise<void> {}

	leaseLeft(): number {
		return this.#ended ? 0 : Infinity;
	}

	/** A call has no lease. */
	look(): void {}
}

const details = (m: Call) => ({
	id: "0",
	fence: "0",
	type: m.type,
	queue: "",
	attempt: 1,
	maxAttempts: 1,
	snoozed: 0,
	priority: 0,
	payload: m.payload_bytes === undefined ? m.payload : Buffer.from(m.payload_bytes, "base64"),
	saved: undefined,
	createdAt: new Date(),
	timeout: m.timeout_ms,
	metadata: {},
	tags: [],
	correlationId: undefined,
	traceparent: m.traceparent,
	schedule: undefined,
	tick: undefined,
	batch: undefined,
	callbackOf: undefined,
	called: true,
});
