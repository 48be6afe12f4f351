import { spawn } from "node:child_process";
import { once } from "node:events";

// Run the exit listeners if the test is interrupted.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Starts a command in its own process group, as a terminal does. */
export function launch(t, command, env) {
	const [program, ...args] = command.split(" ");
	const child = spawn(program, args, { detached: true, env: { ...process.env, ...env } });
	const closed = once(child, "close");
	const signalGroup = (signal) => process.kill(-child.pid, signal);
	let output = "";
	child.stdout.on("data", (chunk) => (output += chunk));
	child.stderr.pipe(process.stderr, { end: false });
	function kill() {
		process.off("exit", kill);
		if (!child.stdout.closed) signalGroup("SIGKILL");
	}
	process.on("exit", kill);
	t.after(kill);
	async function printed(pattern) {
		while (!pattern.test(output)) await once(child.stdout, "data", { signal: t.signal });
		return pattern.exec(output);
	}
	return { closed, signalGroup, printed };
}
