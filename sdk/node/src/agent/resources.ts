// An agent's named resources, and the allocation of their units to attempts. See docs/reference/resources.md.

import { checkOptions } from "../check-options.js";

/** The long form of an entry in an agent's `resources`. */
export interface ResourceOptions {
	/** The number of units that the agent has. */
	units: number;
	/**
	 * The variable that lists a job's units in its worker process, such as "CUDA_VISIBLE_DEVICES". If the agent's
	 * own process has this variable, its entries are the IDs of the units. Otherwise, they count from 0.
	 */
	env?: string;
}

export interface Resource extends ResourceOptions {
	name: string;
	/** Empty if the units are only counted. */
	ids: readonly string[];
}

/** The number of units of each resource that an attempt needs. */
export type Needs = Readonly<Record<string, number>>;
/** The IDs of the units that an attempt holds, by resource. */
export type UnitIDs = Readonly<Record<string, readonly string[]>>;

const maxResources = 16;
const maxUnits = 1_000_000_000;
/** A resource with more units is only counted. */
const maxIdentifiedUnits = 1024;

/** Validates an agent's resources, and reads their IDs from the environment. Throws TypeError or RangeError. */
export function resolveResources(declared: Readonly<Record<string, number | ResourceOptions>>): Resource[] {
	if (typeof declared !== "object" || Array.isArray(declared) || declared instanceof Map) {
		throw new TypeError("resources must be a plain object, such as { gpu: 4 }");
	}

	const resources = Object.entries(declared).map(([name, value]) =>
		resolveResource(name, typeof value === "object" && value !== null ? value : { units: value }),
	);
	if (resources.length > maxResources) {
		throw new RangeError(`the agent has ${resources.length} resources; the limit is ${maxResources}`);
	}

	const names = resources.flatMap(({ env }) => env ?? []);
	const repeated = names.find((name, i) => names.indexOf(name) !== i);
	if (repeated) {
		throw new TypeError(`two resources have the env ${repeated}; give each its own variable`);
	}
	return resources;
}

function resolveResource(name: string, options: ResourceOptions): Resource {
	if (!/^[a-z][a-z0-9_]{0,62}$/.test(name)) {
		throw new TypeError(`invalid resource name "${name}": use up to 63 of a-z, 0-9 and _, starting with a letter`);
	}
	checkOptions(options, ["units", "env"]);

	const { units, env } = options;
	if (!Number.isInteger(units) || units < 0 || units > maxUnits) {
		throw new RangeError(`resource ${name} has ${JSON.stringify(units)} units; use an integer from 0 to ${maxUnits}`);
	}
	if (env !== undefined && !(typeof env === "string" && /^[A-Za-z_]\w*$/.test(env))) {
		throw new TypeError(
			`resource ${name} has the env ${JSON.stringify(env)}; use a variable's name, such as CUDA_VISIBLE_DEVICES`,
		);
	}
	if (env && units > maxIdentifiedUnits) {
		throw new RangeError(`resource ${name} has ${units} units, but env can list only ${maxIdentifiedUnits}`);
	}

	const own = env && process.env[env];
	if (own === undefined) {
		return { name, ...options, ids: numberedIDs(units) };
	}

	const ids = own.split(",").flatMap((id) => id.trim() || []);
	if (ids.length < units) {
		throw new RangeError(
			`resource ${name} has ${units} units, but the agent's ${env}="${own}" lists ${ids.length}; lower the number, or change or unset the variable`,
		);
	}
	return { name, ...options, ids: ids.slice(0, units) };
}

function numberedIDs(units: number): string[] {
	return units > maxIdentifiedUnits ? [] : Array.from({ length: units }, (_, i) => String(i));
}

/** Returns the IDs that a job would receive from an idle agent that has just enough units. */
export function numbered(needs: Needs): UnitIDs {
	const wanted = Object.entries(needs).filter(([, units]) => units > 0);
	return Object.fromEntries(wanted.map(([name, units]) => [name, numberedIDs(units)]));
}

/** Returns the environment of a process that holds the given IDs. The other resources' variables are empty. */
export function resourceVariables(resources: readonly Resource[], held: UnitIDs = {}): Record<string, string> {
	const ids = new Map(Object.entries(held));
	return Object.fromEntries(resources.flatMap(({ name, env }) => (env ? [[env, ids.get(name)?.join() ?? ""]] : [])));
}

interface Units {
	ids: readonly string[];
	free: number;
	/** The holder of each unit, by position, because an ID may be listed twice. */
	holders: (object | undefined)[];
}

/** Tracks the units that running attempts hold. */
export class Allocator {
	readonly #units = new Map<string, Units>();

	constructor(resources: readonly Resource[]) {
		for (const { name, units, ids } of resources) {
			this.#units.set(name, { ids, free: units, holders: ids.map(() => undefined) });
		}
	}

	/** Reports whether the units are free. A lost attempt can still hold units that the leader counts as free. */
	fits(needs: Needs | undefined): boolean {
		return !needs || Object.entries(needs).every(([name, count]) => count <= (this.#units.get(name)?.free ?? 0));
	}

	/** Takes the first free units, which must fit, and returns their IDs. */
	acquire(holder: object, needs: Needs): UnitIDs {
		const held: Record<string, string[]> = {};
		for (const [name, count] of Object.entries(needs)) {
			const units = this.#units.get(name)!;
			const positions = units.holders.flatMap((other, i) => (other ? [] : i)).slice(0, count);
			units.free -= count;
			positions.forEach((i) => (units.holders[i] = holder));
			held[name] = positions.map((i) => units.ids[i]!);
		}
		return held;
	}

	release(holder: object, needs: Needs): void {
		for (const [name, count] of Object.entries(needs)) {
			const units = this.#units.get(name)!;
			units.free += count;
			units.holders = units.holders.map((other) => (other === holder ? undefined : other));
		}
	}
}
