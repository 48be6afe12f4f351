import type { Endpoint } from "./endpoint.js";
import { LeaderPreference } from "./leader.js";

/** The addresses of a cluster, and which of them to try first. */
export class Endpoints {
	current: Endpoint;
	readonly leader: LeaderPreference;

	constructor(readonly all: readonly Endpoint[]) {
		this.current = all[0]!;
		this.leader = new LeaderPreference(all);
	}

	/** Returns all endpoints, starting with the one after `endpoint`. */
	after(endpoint: Endpoint): Endpoint[] {
		const next = this.all.indexOf(endpoint) + 1;
		return [...this.all.slice(next), ...this.all.slice(0, next)];
	}

	/** Selects the next endpoint, unless another request has already left this one. */
	leave(endpoint: Endpoint): void {
		this.leader.leave(endpoint);
		if (this.current === endpoint) {
			this.current = this.after(endpoint)[0]!;
		}
	}

	/** Leaves an endpoint that has not responded. A frozen node keeps its connections open, so they are closed too. */
	leaveSilent(endpoint: Endpoint): void {
		endpoint.silentSince = undefined;
		endpoint.closeIdle();
		this.leave(endpoint);
	}
}
