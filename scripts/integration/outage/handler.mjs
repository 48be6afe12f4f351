import { setTimeout } from "node:timers/promises";

// This handler ignores job.signal.
export default (job) => setTimeout(job.attempt === 1 ? 1000 * parseInt(job.payload.for) : 0);
