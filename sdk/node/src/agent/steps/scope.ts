import { AsyncLocalStorage } from "node:async_hooks";

/** A socket or timer keeps the scope in which it was created alive, so a scope must not refer to the attempt's state. */
interface Scope {
	attempt: symbol;
	description: string;
	running: boolean;
}

const current = new AsyncLocalStorage<Scope>();

/** Runs a function that must not start steps of `attempt`. `description` names the function in errors. */
export async function withoutSteps(attempt: symbol, description: string, fn: () => unknown): Promise<unknown> {
	const scope = { attempt, description, running: true };
	try {
		return await current.run(scope, fn);
	} finally {
		scope.running = false;
	}
}

/** Returns the description of the `withoutSteps` function that contains the caller, if there is one. */
export function enclosingFunction(attempt: symbol): string | undefined {
	const scope = current.getStore();
	return scope?.attempt === attempt && scope.running ? scope.description : undefined;
}

const shieldedAttempt = new AsyncLocalStorage<symbol>();

/** Runs a function whose steps are shielded from the cancellation of `attempt`'s job. */
export const withShield = <T>(attempt: symbol, fn: () => T): T => shieldedAttempt.run(attempt, fn);

export const isInShield = (attempt: symbol): boolean => shieldedAttempt.getStore() === attempt;

const currentBlock = new AsyncLocalStorage<{ attempt: symbol; name: string }>();

/** Runs a function whose steps belong to the named saga block of `attempt`. */
export const withBlock = <T>(attempt: symbol, name: string, fn: () => T): T => currentBlock.run({ attempt, name }, fn);

export function enclosingBlock(attempt: symbol): string | undefined {
	const block = currentBlock.getStore();
	return block?.attempt === attempt ? block.name : undefined;
}
