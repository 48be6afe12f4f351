import { normalizeAddress } from "../../address.js";

/**
 * The maximum number of node addresses that an agent stores. Real clusters have far fewer nodes
 * than this.
 */
const maxNodes = 100;

/**
 * The configured and discovered node addresses, which an agent tries in turn.
 *
 * Each agent shuffles its own list. If a node fails, the node's agents therefore spread across the
 * remaining nodes instead of all choosing the same node.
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

	/** Makes an address the next one to try, unless it is the current one. */
	tryNext(addr: string): void {
		const index = this.#addrs.indexOf(addr);
		const next = this.#nextIndex % this.#addrs.length;
		if (index >= 0 && addr !== this.#addrs.at(next - 1)) {
			this.#addrs[index] = this.#addrs[next]!;
			this.#addrs[next] = addr;
		}
	}

	/**
	 * Rebuilds the list from the configured addresses and the addresses that a node advertised. An
	 * advertised address is skipped if `isTrusted` returns false for it. If the list changes, it is
	 * shuffled, and the node that the agent is currently using is placed last.
	 */
	update(advertised: readonly string[], isTrusted: (addr: string) => boolean): void {
		const all = new Set(this.configured);
		for (const raw of advertised) {
			try {
				const addr = normalizeAddress(raw);
				if (all.size < maxNodes && isTrusted(addr)) {
					all.add(addr);
				}
			} catch {
				// Skip an address that cannot be parsed. It may be invalid, or in a format that
				// only a newer SDK understands.
			}
		}
		if (advertised.length === 0 || (all.size === this.#addrs.length && this.#addrs.every((addr) => all.has(addr)))) {
			return; // nothing changed, so keep the order
		}
		const current = this.#addrs.at(this.#nextIndex - 1);
		this.#addrs = shuffled([...all].filter((addr) => addr !== current));
		if (current !== undefined && all.has(current)) {
			this.#addrs.push(current);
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
