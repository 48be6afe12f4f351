import { Socket, type OnReadOpts } from "node:net";
import { StringDecoder } from "node:string_decoder";

/**
 * Returns a function that takes chunks of UTF-8 and calls `onLine` for each complete line. Unlike
 * readline, it splits only at "\n", and never emits the partial line of a writer that was killed.
 */
export function lineSplitter(onLine: (line: string) => void): (chunk: Buffer) => void {
	const decoder = new StringDecoder();
	let partial = "";
	return (chunk) => {
		const lines = decoder.write(chunk).split("\n");
		lines[0] = partial + lines[0];
		partial = lines.pop()!;
		lines.forEach((line) => onLine(line));
	};
}

/** Reads the lines of an inherited pipe. The returned socket emits "close" when the writer is gone. */
export function readPipe(fd: number, onLine: (line: string) => void): Socket {
	const split = lineSplitter(onLine);
	const buffer = Buffer.allocUnsafe(64 << 10);
	const onread: OnReadOpts = {
		buffer,
		callback(size) {
			split(buffer.subarray(0, size));
			return true;
		},
	};
	return new Socket({ fd, writable: false, onread }).on("error", () => {}).resume();
}
