import { normalizeAddress } from "../../address.js";

/**
 * The maximum number of node addresses that an agent stores. Real clusters have far fewer nodes
 * than this.
 */
const maxNodes = 100;

/**
 * Chooses the address of each connection. A round tries the configured addresses, and then the advertised
 * addresses that are ready. An advertised address may be firewalled, so it is never tried without a check.
 *
 * Each agent shuffles the addresses, so that the agents of a failed node spread across the other nodes.
 */
export class NodeList {
	/** The advertised addresses that are not also configured. */
	#advertised: string[] = [];
	/** The addresses that remain to be tried. */
	#queue: string[];
	/** Whether this round has checked the advertised addresses. */
	#checked = false;
	#current: string | undefined;

	constructor(
		readonly configured: readonly string[],
		private readonly isReady: (addr: string) => Promise<boolean>,
	) {
		this.#queue = shuffled(configured);
	}

	get all(): readonly string[] {
		return [...this.configured, ...this.#advertised];
	}

	get count(): number {
		return this.configured.length + this.#advertised.length;
	}

	async next(): Promise<string> {
		if (this.#queue.length === 0 && !this.#checked) {
			const candidates = shuffled(this.#advertised);
			const ready = await Promise.all(candidates.map(this.isReady));
			this.#queue = candidates.filter((_, i) => ready[i]);
			this.#checked = true;
		}

		if (this.#queue.length === 0) {
			this.startRound();
		}
		this.#current = this.#queue.shift()!;
		return this.#current;
	}

	/** Starts again with the configured addresses. The current one is last, but is included because it may be a load balancer. */
	startRound(): void {
		this.#queue = shuffled(this.configured).sort((a, b) => Number(a === this.#current) - Number(b === this.#current));
		this.#checked = false;
	}

	/** Makes an address the next one to try, unless it is the current one. */
	tryNext(addr: string): void {
		if (addr !== this.#current) {
			this.#queue = [addr, ...this.#queue.filter((other) => other !== addr)];
		}
	}

	/** Replaces the advertised addresses with those for which `isTrusted` returns true. An empty list is ignored. */
	update(advertised: readonly string[], isTrusted: (addr: string) => boolean): void {
		const accepted = new Set<string>();
		for (const raw of advertised) {
			try {
				const addr = normalizeAddress(raw);
				if (accepted.size < maxNodes && isTrusted(addr) && !this.configured.includes(addr)) {
					accepted.add(addr);
				}
			} catch {
				// Skip an address that cannot be parsed. It may be invalid, or in a format that
				// only a newer SDK understands.
			}
		}

		if (advertised.length > 0) {
			this.#advertised = [...accepted];
		}
	}
}

function shuffled(addrs: readonly string[]): string[] {
	return addrs
		.map((addr) => ({ addr, at: Math.random() }))
		.sort((a, b) => a.at - b.at)
		.map(({ addr }) => addr);
}
