import type { LeaseDeadline } from "../messages.js";

/** The lease with which a worker's handler started. It is in shared memory, so that a job need not wake the watchdog. */
export class SharedLease {
	constructor(readonly cells = new BigInt64Array(new SharedArrayBuffer(24))) {}

	set(key: number, { abortAt, killAt }: LeaseDeadline): void {
		Atomics.store(this.cells, 1, BigInt(Math.floor(abortAt)));
		Atomics.store(this.cells, 2, BigInt(Math.floor(killAt)));
		Atomics.store(this.cells, 0, BigInt(key)); // last, so that a reader never pairs it with older deadlines
	}

	clear(): void {
		Atomics.store(this.cells, 0, 0n);
	}

	get(): (LeaseDeadline & { key: number }) | undefined {
		const load = (i: number) => Number(Atomics.load(this.cells, i));
		const key = load(0);
		return key === 0 ? undefined : { key, abortAt: load(1), killAt: load(2) };
	}
}
