import { normalizeAddress } from "../address.js";

/** A cluster has a handful. */
const maxNodes = 100;

/**
 * The addresses to connect to, in an order of their own, so that the agents of a node that goes away don't all
 * choose the same other one.
 */
export class NodeList {
	#addrs: string[];
	#nextIndex = 0;

	constructor(readonly configured: readonly string[]) {
		this.#addrs = shuffled(configured);
	}

	get all(): readonly string[] {
		return this.#addrs;
	}

	get count(): number {
		return this.#addrs.length;
	}

	next(): string {
		this.#nextIndex %= this.#addrs.length;
		return this.#addrs[this.#nextIndex++]!;
	}

	/**
	 * Replaces what was learnt before by what `believed` lets through. The node that the agent is connected to,
	 * which `next` returned last, becomes the last to be tried.
	 */
	update(told: readonly string[], believed: (addr: string) => boolean): void {
		const all = new Set(this.configured);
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
		if (told.length === 0 || (all.size === this.#addrs.length && this.#addrs.every((addr) => all.has(addr)))) {
			return; // the same; the order stays
		}
		const present = this.#nextIndex > 0 ? this.#addrs[this.#nextIndex - 1] : undefined;
		this.#addrs = shuffled([...all].filter((addr) => addr !== present));
		if (present !== undefined && all.has(present)) {
			this.#addrs.push(present);
		}
		this.#nextIndex = 0;
	}
}

function shuffled(list: readonly string[]): string[] {
	return list
		.map((addr) => ({ addr, at: Math.random() }))
		.sort((a, b) => a.at - b.at)
		.map(({ addr }) => addr);
}
