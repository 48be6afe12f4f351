/**
 * Makes `instanceof` accept an instance of the same class from another copy of the SDK. A test that resets
 * its modules loads several copies, and so does an application with several bundles.
 */
export function shareIdentity(classes: Record<string, Function>): void {
	for (const [name, shared] of Object.entries(classes)) {
		const brand = Symbol.for(`orrery.${name}`);
		Object.defineProperty(shared.prototype, brand, { value: true });
		Object.defineProperty(shared, Symbol.hasInstance, {
			value(this: Function, value: unknown): boolean {
				// An application's subclass inherits this method, and needs the ordinary check.
				if (this !== shared) {
					return Function.prototype[Symbol.hasInstance].call(this, value);
				}
				const isObject = Object(value) === value;
				return isObject && brand in Object(Object.getPrototypeOf(value));
			},
		});
	}
}
