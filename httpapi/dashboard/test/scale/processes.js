// The processes of a measurement, and what Linux says of them.

import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";

/** Those that run; each leads a process group. @type {Set<number>} */
const running = new Set();

/**
 * Starts a program. The measurement ends when that fails.
 * @param {string} program
 * @param {(string | number)[]} args
 */
export function launch(program, args) {
  const child = spawn(program, args.map(String), { stdio: ["ignore", "pipe", "pipe"], detached: true });
  const pid = /** @type {number} */ (child.pid);
  child.on("spawn", () => running.add(pid));
  let tail = "";
  for (const out of [child.stdout, child.stderr]) out.on("data", (part) => (tail = (tail + part).slice(-4000)));
  const ended = new Promise((resolve, reject) =>
    child.on("exit", (code) => {
      running.delete(pid);
      if (code === 0) resolve(code);
      else reject(new Error(`${program} ${args.join(" ")}: ${tail}`));
    }),
  );
  return { pid, ended };
}

export function killAll() {
  for (const pid of running) process.kill(-pid, "SIGKILL");
}

/** The processor time of a process so far, in milliseconds, by ticks of 10. @param {number} pid */
export function cpuTime(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").replace(/.*\) /, "").split(" ");
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** The memory that is a process's own, in MB: the footprint in Chromium's task manager. @param {number} pid */
export function footprint(pid) {
  const sizes = readFileSync(`/proc/${pid}/status`, "utf8").matchAll(/^(?:RssAnon|VmSwap):\s*(\d+)/gm);
  return [...sizes].reduce((sum, [, kib]) => sum + (Number(kib) * 1024) / 1e6, 0);
}
