import { catchRejection } from "../promises.js";

/** Receives the agent's own log messages. */
export interface Logger {
	info(text: string): void;
	warn(text: string): void;
}

/** Wraps a user's logger. Its exceptions and rejections are ignored, because there is nowhere to report them. */
export function guardLogger(logger: Logger): Logger {
	const guard = (level: keyof Logger) => (text: string) => {
		const write = async () => logger[level](text); // turns an exception into a rejection
		catchRejection(write());
	};
	return { info: guard("info"), warn: guard("warn") };
}

/** New lines are dropped while the output stream has more than this many bytes buffered. */
const maxBuffered = 1 << 20;

/**
 * Returns the default logger, which writes to a stream.
 *
 * If the stream is blocked, lines are dropped so that memory use stays bounded. If the stream is
 * closed, lines are dropped and the process does not crash. The next line that is written
 * reports how many were dropped.
 */
export function streamLogger(stream: NodeJS.WritableStream & { writableLength: number }): Logger {
	let dropped = 0;
	function write(text: string): void {
		if (stream.writableLength > maxBuffered) {
			dropped++;
			return;
		}

		const earlier = dropped;
		dropped = 0;
		const report = earlier ? `orrery: ${earlier} log lines were dropped because stderr was blocked or closed\n` : "";
		stream.write(`${report}orrery: ${text}\n`, (error) => {
			if (!error) return;
			dropped += earlier + 1;
			// After a failed write, the stream also emits an "error" event. Add a listener if
			// there is none, because an unhandled event would crash the process.
			if (stream.listenerCount("error") === 0) stream.once("error", () => {});
		});
	}
	return { info: write, warn: write };
}
