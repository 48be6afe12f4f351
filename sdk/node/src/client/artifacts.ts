import { createHash, randomUUID } from "node:crypto";
import { createReadStream } from "node:fs";
import { rename, rm, stat, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { types } from "node:util";

import { checkOptions } from "../check-options.js";
import { OrreryError } from "../errors.js";
import type { Duration } from "../scalars.js";
import type { Artifact } from "../types.js";
import type { Abortable } from "./abort.js";
import type { API } from "./api.js";
import { optionalDuration, toQuery, type ListOptions, type ReadOptions } from "./queries.js";
import { readResumable } from "./streams.js";
import type { Upload } from "./upload.js";

/** How long a node may take to replicate an upload, in milliseconds, in addition to the timeout. */
const replicationWait = 120_000;

/** Options for uploading an artifact. */
export interface UploadOptions extends Abortable {
	/** A label of up to 255 bytes. For a file, it defaults to the file's name. */
	name?: string;
	/** How long the cluster keeps the artifact, at least one minute. Defaults to the artifact_retention setting. */
	retention?: Duration;
}

const chunkSize = 64 << 10;

function path(digest: string): string {
	if (!/^sha256:[0-9a-f]{64}$/.test(digest)) {
		throw new TypeError(
			`invalid digest ${JSON.stringify(digest)}: use "sha256:" followed by 64 lowercase hexadecimal digits`,
		);
	}
	return `/v1/artifacts/${digest}`;
}

/** Files that the cluster stores by SHA-256 digest. Available as `client.artifacts`. */
export class Artifacts {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/**
	 * Stores bytes, or the file at a path. A file is streamed twice: once to compute the digest, and once
	 * to send it. If the artifact already exists, only its retention is renewed. The error codes include
	 * "artifact_too_large", "artifact_quota_exceeded" and, if the content changes during the call,
	 * "checksum_mismatch".
	 */
	async upload(source: string | Uint8Array, options: UploadOptions = {}): Promise<Artifact> {
		checkOptions(options, ["name", "retention", "signal"]);
		const { name, retention, signal } = options;
		const isFile = typeof source === "string";
		const upload = isFile ? await fileUpload(source) : bytesUpload(source);

		const hash = createHash("sha256");
		for await (const chunk of upload.open()) {
			signal?.throwIfAborted();
			hash.update(chunk);
		}

		const query = toQuery({ name: name ?? (isFile && basename(source)), retention: optionalDuration(retention) });
		return this.#api.transport.json({
			method: "PUT",
			path: path(`sha256:${hash.digest("hex")}`),
			query,
			upload,
			wait: replicationWait,
			retryable: true,
			signal,
		});
	}

	/**
	 * Writes an artifact to a file with mode 0600. The file is replaced only after the digest has been
	 * verified, and is unchanged if the download fails.
	 */
	async download(digest: string, file: string, options: Abortable = {}): Promise<void> {
		const partial = join(dirname(file), `.orrery-${randomUUID()}.partial`);
		try {
			await writeFile(partial, this.stream(digest, options), { mode: 0o600, flag: "wx", flush: true });
			await rename(partial, file);
		} finally {
			await rm(partial, { force: true });
		}
	}

	/**
	 * Yields an artifact's content. An interrupted transfer is resumed, on another node if necessary.
	 * Corrupt content throws an error with the code "checksum_mismatch" after the last chunk, so do not
	 * trust the data until the loop has finished.
	 */
	async *stream(digest: string, options: Abortable = {}): AsyncGenerator<Buffer> {
		checkOptions(options, ["signal"]);
		const request = { method: "GET", path: `${path(digest)}/content`, signal: options.signal };

		const hash = createHash("sha256");
		for await (const chunk of readResumable(this.#api.transport, request)) {
			hash.update(chunk);
			yield chunk;
		}

		const actual = `sha256:${hash.digest("hex")}`;
		if (actual !== digest) {
			throw new OrreryError({
				code: "checksum_mismatch",
				detail: `the download of ${digest} has the digest ${actual}`,
				hint: "download it again",
			});
		}
	}

	/** Returns an artifact's metadata. */
	async get(digest: string, options: ReadOptions = {}): Promise<Artifact> {
		return this.#api.get(path(digest), options);
	}

	/** Yields the namespace's artifacts, ordered by digest. */
	async *list(options: ListOptions = {}): AsyncGenerator<Artifact> {
		checkOptions(options, ["limit", "pageSize", "linearizable", "signal"]);
		yield* this.#api.paginate<Artifact>("/v1/artifacts", "artifacts", options);
	}

	/** Deletes an artifact immediately, even if a job or run refers to it. */
	async delete(digest: string, options: Abortable = {}): Promise<void> {
		return this.#api.write("DELETE", path(digest), options);
	}
}

function bytesUpload(bytes: Uint8Array): Upload {
	if (!types.isUint8Array(bytes)) {
		throw new TypeError("an artifact must be a file path or a Uint8Array; write a stream to a file first");
	}

	return {
		size: bytes.length,
		*open() {
			for (let offset = 0; offset < bytes.length; offset += chunkSize) {
				yield bytes.subarray(offset, offset + chunkSize);
			}
		},
	};
}

async function fileUpload(file: string): Promise<Upload> {
	const info = await stat(file);
	if (!info.isFile()) {
		throw new TypeError(`cannot upload ${file}: it is not a regular file`);
	}

	return {
		size: info.size,
		async *open() {
			if (info.size === 0) {
				return;
			}

			const stream = createReadStream(file, { end: info.size - 1 });
			yield* stream;
			if (stream.bytesRead < info.size) {
				throw new Error(`${file} was truncated during the upload`);
			}
		},
	};
}
