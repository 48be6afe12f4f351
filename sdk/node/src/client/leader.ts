import { performance } from "../real-time.js";
import { deadline } from "../timers.js";
import type { Endpoint, Reply } from "./endpoint.js";

/** The timeout of a check. All durations in this file are in milliseconds. */
const checkTimeout = 500;
/** The shortest time from a check or a failure of the leader's address to the next check. */
const checkInterval = 10_000;

/**
 * Selects the leader for enqueues, which saves a follower from forwarding them. The followers may reach a leader
 * that the client cannot, so an address is used only after it has passed a check in the background.
 */
export class LeaderPreference {
	/** The configured address that a follower has named most recently. */
	#named: Endpoint | undefined;
	#ready: Endpoint | undefined;
	#nextCheckAt = -Infinity;

	constructor(private readonly all: readonly Endpoint[]) {}

	/** Records the leader that a response names. An address that is not configured must never receive the token. */
	recordHint({ response }: Reply): void {
		const header = response.headers["orrery-leader"];
		if (typeof header !== "string" || this.all.length === 1) {
			return;
		}

		const addr = URL.parse(header)?.origin; // like a configured address, in lowercase and without a default port
		this.#named = this.all.find((endpoint) => endpoint.addr === addr);
		if (this.#ready !== this.#named) {
			this.#ready = undefined;
		}
	}

	/** Returns the leader if it has passed its check. Otherwise, it starts a check if one is due. */
	select(): Endpoint | undefined {
		if (this.#named && !this.#ready && performance.now() >= this.#nextCheckAt) {
			this.#nextCheckAt = performance.now() + checkInterval;
			this.#check(this.#named).catch(() => {}); // the followers keep forwarding
		}
		return this.#ready;
	}

	/** Stops preferring an endpoint that has failed, is silent or is overloaded. */
	leave(endpoint: Endpoint): void {
		if (endpoint === this.#named) {
			this.#named = undefined;
			this.#ready = undefined;
			this.#nextCheckAt = performance.now() + checkInterval;
		}
	}

	async #check(endpoint: Endpoint): Promise<void> {
		const attempt = endpoint.send({ method: "GET", path: "/readyz" }, {});
		await attempt.reply.finally(deadline(checkTimeout, attempt.cancel));
		if (endpoint === this.#named) {
			this.#ready = endpoint;
		}
	}
}
