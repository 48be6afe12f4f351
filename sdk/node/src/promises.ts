import { types } from "node:util";

/**
 * Reports whether `value` is a promise, and if so, handles its rejection. Use it for every value
 * from user code that the SDK does not await, because an unhandled rejection ends the process.
 */
export function catchRejection(value: unknown, onRejected: (error: unknown) => void = () => {}): boolean {
	if (!types.isPromise(value)) {
		return false;
	}
	void Promise.prototype.then.call(value, undefined, onRejected);
	return true;
}
