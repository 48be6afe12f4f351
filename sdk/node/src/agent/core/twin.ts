import { parseData, stringifyData } from "../../json.js";
import type { Logger } from "../logger.js";
import { describe, truncate } from "../outcomes.js";
import { maxTwinBytes, type Message, type Welcome } from "../protocol.js";

/** The delays before a failed twin handler is retried and before a report is resent, in milliseconds. */
const minBackoff = 1000;
const maxBackoff = 60_000;
const resendInterval = 1000;
const maxErrorBytes = 512;

type State = Record<string, unknown>;

interface Report {
	reported?: State;
	replace?: boolean;
	version?: number | string;
	error?: string;
}

/** Applies the desired state of the agent's twin, and delivers its reported state. */
export class Twin {
	/** The version of the latest desired state, or 0 if there is none. */
	version: number | string = 0;
	/** Identifies a period in which the cluster keeps the twin confirmed. A new session or a restore starts a new epoch. */
	#epoch = "";
	/** The latest epoch in which the agent has replaced the stored state. */
	#replacedEpoch: string | undefined;
	/** The desired state, if it still has to be applied. */
	#unapplied: Message["twin"];
	#applying = false;
	#backoff = minBackoff;
	#retryTimer: NodeJS.Timeout | undefined;
	/** The handler's latest result in this epoch, combined with the fields that were passed to `report`. */
	#reported: State | undefined;
	#handlerResult: State | undefined;
	/** Limits the agent to one report in flight. */
	#lastReport: Promise<unknown> = Promise.resolve();
	#seq = 0;
	#inFlight: { resend(): void; settle(reason?: string): void } | undefined;

	constructor(
		private readonly send: (message: string) => void,
		/** Calls the twin handler, and resolves with its result as JSON. */
		private readonly apply: (desired: unknown) => Promise<string>,
		private readonly logger: Logger,
	) {}

	/** Merges a patch into the reported state, and resolves when the cluster has stored it. */
	async report(patch: State): Promise<void> {
		this.#reported = checkSize(mergePatch(this.#reported, patch));
		await this.#enqueue({ reported: patch });
	}

	handleWelcome({ session, restore }: Welcome): void {
		const epoch = `${session}/${restore}`;
		if (epoch !== this.#epoch) {
			// The node sends the desired state again in a new epoch. The handler's earlier result must not confirm
			// the twin, so remove it from the reported state, and resend only the fields that were passed to `report`.
			this.#epoch = epoch;
			this.discardDesired();
			this.#reported = withoutFields(this.#reported, this.#handlerResult);
			this.#handlerResult = undefined;
			if (this.#reported) {
				void this.#reportOrWarn({ replace: true });
			}
		}
		this.#inFlight?.resend();
	}

	handleDesired(twin: NonNullable<Message["twin"]>): void {
		this.send(`{"twin_ack":{"version":${twin.version ?? 0}}}`);
		this.#setDesired(twin);
	}

	discardDesired(): void {
		this.#setDesired(undefined);
	}

	handleAck({ seq, reason }: NonNullable<Message["twin_ack"]>): void {
		if (seq === this.#seq) {
			this.#inFlight?.settle(reason);
		}
	}

	#setDesired(twin: Message["twin"], backoff = minBackoff): void {
		clearTimeout(this.#retryTimer);
		this.#backoff = backoff;
		this.#unapplied = twin;
		this.version = twin?.version ?? 0;
		if (!this.#applying) {
			void this.#applyPending();
		}
	}

	async #applyPending(): Promise<void> {
		this.#applying = true;
		// A message without a version means that the desired state was deleted.
		while (this.#unapplied?.version) {
			const twin = this.#unapplied;
			const epoch = this.#epoch;
			this.#unapplied = undefined;

			const error = await this.#applyOnce(twin.desired ?? {}, epoch);
			if (epoch !== this.#epoch) {
				continue;
			}

			const isStillDesired = !this.#unapplied && this.version;
			if (error !== undefined && isStillDesired) {
				this.#scheduleRetry(twin, error);
			}
			await this.#reportOrWarn({ version: twin.version, replace: error === undefined, error });
		}
		this.#applying = false;
	}

	/** Calls the handler and stores its result. Returns the error message if it fails. */
	async #applyOnce(desired: unknown, epoch: string): Promise<string | undefined> {
		try {
			const result = parseData(await this.apply(desired)) as State;
			if (epoch === this.#epoch) {
				const withoutOldResult = withoutFields(this.#reported, this.#handlerResult);
				this.#reported = checkSize(mergePatch(withoutOldResult, result));
				this.#handlerResult = result;
			}
			return undefined;
		} catch (error) {
			return truncate(describe(error), maxErrorBytes);
		}
	}

	#scheduleRetry(twin: Message["twin"], error: string): void {
		this.logger.warn(`cannot apply the twin's desired state: ${error}; retrying in ${this.#backoff} ms`);
		this.#retryTimer = setTimeout(() => this.#setDesired(twin, Math.min(2 * this.#backoff, maxBackoff)), this.#backoff);
	}

	#reportOrWarn(report: Report): Promise<void> {
		return this.#enqueue(report).catch((error: unknown) => this.logger.warn(describe(error)));
	}

	#enqueue(report: Report): Promise<void> {
		const epoch = this.#epoch;
		const delivered = this.#lastReport.then(() => this.#deliver(report, epoch));
		this.#lastReport = delivered.catch(() => {});
		return delivered;
	}

	/**
	 * Sends a report until it is acknowledged or obsolete. It is obsolete if it confirms a version from an earlier
	 * epoch, or if it is a replacement and there is no state to send. The first patch of an epoch is sent as a
	 * replacement of the whole state. The epoch can change between resends, so each resend decides this again.
	 */
	async #deliver({ version, ...report }: Report, createdIn: string): Promise<void> {
		const seq = ++this.#seq;
		let replacedEpoch = this.#replacedEpoch;

		const timer = setInterval(() => this.#inFlight?.resend(), resendInterval);
		const reason = await new Promise<string | void>((settle) => {
			const resend = () => {
				const isFromOldEpoch = version && createdIn !== this.#epoch;
				const hasNoState = report.replace && !this.#reported;
				if (isFromOldEpoch || hasNoState) {
					settle();
					return;
				}

				const isFirstPatch = report.reported && this.#replacedEpoch !== this.#epoch;
				const replace = report.replace || isFirstPatch;
				if (replace) {
					replacedEpoch = this.#epoch;
				}
				const fields = stringifyData(replace ? { seq, replace, reported: this.#reported ?? {} } : { seq, ...report });
				this.send(`{"twin":{"version":${version ?? 0},${fields.slice(1)}}`);
			};
			this.#inFlight = { resend, settle };
			resend();
		});

		clearInterval(timer);
		this.#inFlight = undefined;
		if (reason) {
			throw new Error(`the twin's reported state was rejected: ${reason}`);
		}
		this.#replacedEpoch = replacedEpoch;
	}
}

const isState = (value: unknown): value is State =>
	typeof value === "object" && value !== null && !Array.isArray(value);

function checkSize(state: State): State {
	const size = Buffer.byteLength(stringifyData(state));
	if (size > maxTwinBytes) {
		throw new RangeError(`the twin's reported state has ${size} bytes; the limit is ${maxTwinBytes}`);
	}
	return state;
}

/** Applies a JSON merge patch (RFC 7396). */
function mergePatch(target: unknown, patch: State): State {
	const fields = new Map(isState(target) ? Object.entries(target) : []);
	for (const [name, value] of Object.entries(patch)) {
		fields.set(name, isState(value) ? mergePatch(fields.get(name), value) : value);
	}
	return Object.fromEntries([...fields].filter(([, value]) => value !== null));
}

/** Removes the values at the paths that `fields` has, and the objects that become empty. */
function withoutFields(state: unknown, fields: unknown): State | undefined {
	if (fields === undefined) {
		return state as State | undefined;
	}
	if (!isState(state) || !isState(fields)) {
		return undefined;
	}
	const kept = Object.entries(state)
		.map(([name, value]) => [name, Object.hasOwn(fields, name) ? withoutFields(value, fields[name]) : value])
		.filter(([, value]) => value !== undefined);
	return kept.length > 0 ? (Object.fromEntries(kept) as State) : undefined;
}
