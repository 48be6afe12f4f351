/**
 * Reports whether a signal comes from `AbortSignal.timeout`, directly or through `AbortSignal.any`. Node.js has
 * no public API for this, so the result is false on a runtime that lacks these private properties.
 */
export function isTimeoutSignal(signal: AbortSignal | undefined): boolean {
	if (!signal) {
		return false;
	}
	const sources = privateProperty<Iterable<WeakRef<AbortSignal>>>(signal, "kSourceSignals") ?? [];
	return privateProperty(signal, "kTimeout") === true || [...sources].some((source) => isTimeoutSignal(source.deref()));
}

function privateProperty<T>(owner: object, name: string): T | undefined {
	const key = Object.getOwnPropertySymbols(owner).find(({ description }) => description === name);
	return key && Reflect.get(owner, key);
}
