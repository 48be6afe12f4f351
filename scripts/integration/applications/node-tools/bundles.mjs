// Bundles producer.mjs with each bundler, and runs it in a directory that has no node_modules.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";

import esbuild from "esbuild";
import { startTestNode } from "@orrery-io/sdk/testing";
import * as vite from "vite";
import webpack from "webpack";

const entry = "./producer.mjs";
const dir = mkdtempSync(join(tmpdir(), "orrery-bundles-"));
const node = await startTestNode();
after(() => rmSync(dir, { recursive: true }));

const withEsbuild = (format) => async (file) => {
	const options = {
		entryPoints: [entry],
		outfile: join(dir, file),
		bundle: true,
		minify: true,
		platform: "node",
		format,
	};
	assert.deepEqual((await esbuild.build(options)).warnings, []);
};

const bundlers = {
	"esbuild.mjs": withEsbuild("esm"),
	"esbuild.cjs": withEsbuild("cjs"),
	"vite.mjs": (entryFileNames) =>
		vite.build({
			logLevel: "warn",
			ssr: { noExternal: true },
			build: { ssr: entry, outDir: dir, emptyOutDir: false, rolldownOptions: { output: { entryFileNames } } },
		}),
	"webpack.cjs": async (filename) => {
		const stats = await promisify(webpack)({
			entry,
			mode: "production",
			target: "node",
			optimization: { minimize: false },
			output: { path: dir, filename },
		});
		assert(!stats.hasErrors() && !stats.hasWarnings(), stats.toString("errors-warnings"));
	},
};

for (const [file, bundle] of Object.entries(bundlers)) {
	test(`enqueues from ${file}`, async () => {
		await bundle(file);
		const id = execFileSync(process.execPath, [file], { cwd: dir, env: { ORRERY_ADDR: node.addr }, encoding: "utf8" });
		assert.equal((await node.client.get(id.trim())).payload, "payload");
	});
}
