import type { Readable } from "node:stream";

/** Calls `onLine` for each complete line. Unlike readline, it splits only at "\n" and drops the partial line of a writer that was killed. */
export function readLines(stream: Readable, onLine: (line: string) => void): void {
	let partial = "";
	stream.setEncoding("utf8").on("data", (text: string) => {
		const lines = text.split("\n");
		lines[0] = partial + lines[0];
		partial = lines.pop()!;
		lines.forEach((line) => onLine(line));
	});
}
