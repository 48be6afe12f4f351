import { normalizeAddress } from "../address.js";

/** A cluster has a handful. */
const maxNodes = 100;

/**
 * The addresses to connect to, in an order of their own, so that the agents of a node that goes away don't all
 * choose the same other one.
 */
export class Nodes {
	#all: string[];
	#at = 0;

	constructor(readonly given: readonly string[]) {
		this.#all = shuffled(given);
	}

	get all(): readonly string[] {
		return this.#all;
	}

	get count(): number {
		return this.#all.length;
	}

	next(): string {
		this.#at %= this.#all.length;
		return this.#all[this.#at++]!;
	}

	/**
	 * Replaces what was learnt before by what `believed` lets through. The node that the agent is connected to,
	 * which `next` returned last, becomes the last to be tried.
	 */
	learn(told: readonly string[], believed: (addr: string) => boolean): void {
		const all = new Set(this.given);
		for (const raw of told) {
			try {
				const addr = normalizeAddress(raw);
				if (all.size < maxNodes && believed(addr)) {
					all.add(addr);
				}
			} catch {
				// It is no address, or of a kind to come.
			}
		}
		if (told.length === 0 || (all.size === this.#all.length && this.#all.every((addr) => all.has(addr)))) {
			return; // the same; the order stays
		}
		const present = this.#at > 0 ? this.#all[this.#at - 1] : undefined;
		this.#all = shuffled([...all].filter((addr) => addr !== present));
		if (present !== undefined && all.has(present)) {
			this.#all.push(present);
		}
		this.#at = 0;
	}
}

function shuffled(list: readonly string[]): string[] {
	return list
		.map((addr) => ({ addr, at: Math.random() }))
		.sort((a, b) => a.at - b.at)
		.map(({ addr }) => addr);
}
