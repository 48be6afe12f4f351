#!/usr/bin/env node
// Runs the orrery binary, forwards signals to it, and exits with its status.
"use strict";

const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { binaryPath } = require("./index.js");

function fail(error) {
	console.error(`orrery: ${error.message}`);
	process.exit(1);
}

function run(binary) {
	for (const signal of ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM"]) {
		process.on(signal, () => {
			// On Windows, the console already sends Ctrl-C to the child, and kill is never graceful.
			if (process.platform !== "win32") child.kill(signal);
		});
	}
	const child = spawn(binary, process.argv.slice(2), { stdio: "inherit" });
	child.on("error", fail);
	child.on("exit", (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));
}

try {
	run(binaryPath());
} catch (error) {
	fail(error);
}
