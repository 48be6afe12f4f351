// Records attempts independently of Orrery, on one clock. A handler connects, sends its job's key, and sends
// "done" before it returns. The connection closes when the attempt ends, even if its process is killed.
import { createServer } from "node:net";
import { createInterface } from "node:readline";

let attempts = 0;
createServer((socket) => {
	const attempt = ++attempts;
	let key;
	const record = (event) => key && console.log(JSON.stringify({ attempt, key, event, time: Date.now() / 1000 }));
	const lines = createInterface({ input: socket });
	lines.on("line", (line) => {
		key ??= line;
		record(line === "done" ? "done" : "start");
	});
	lines.on("error", () => socket.destroy());
	socket.on("close", () => record("close"));
}).listen(8443);
