-- Version 1: jobs, logs, queues, agents, events and request results.
--
-- Most tables have a doc column, which holds the whole row in MessagePack, followed by a checksum
-- (fsm/record/checksum.go). The other columns of such a table are either keys or values derived
-- from doc for use in queries. Times are integer milliseconds.

-- The meta table has a single row. It holds the database's position in the Raft log, the ID
-- counters, the latest Raft membership (conf) and the snapshot marker. See fsm/database/stamp.go
-- for the stamp column.
CREATE TABLE meta (
	id INTEGER PRIMARY KEY CHECK (id = 1),
	-- The file's identity and transaction count, or NULL in a backup. It must be the first
	-- column after id, because stamp.go reads it without SQLite.
	stamp BLOB,
	applied_index INTEGER NOT NULL DEFAULT 0,
	applied_term INTEGER NOT NULL DEFAULT 0,
	last_time INTEGER NOT NULL DEFAULT 0,
	last_id INTEGER NOT NULL DEFAULT 0,
	last_chunk INTEGER NOT NULL DEFAULT 0,
	cluster_id TEXT NOT NULL DEFAULT '',
	-- The events of log entries up to this index have been deleted.
	feed_trimmed INTEGER NOT NULL DEFAULT 0,
	feed_bytes INTEGER NOT NULL DEFAULT 0,
	-- The most recently applied Raft configuration.
	conf_index INTEGER NOT NULL DEFAULT 0,
	conf BLOB,
	-- The snapshot marker. The database doubles as the Raft snapshot, and these columns hold that
	-- snapshot's log position and Raft configuration. marker_index is 0 if there is no snapshot
	-- yet.
	marker_index INTEGER NOT NULL DEFAULT 0,
	marker_term INTEGER NOT NULL DEFAULT 0,
	marker_conf_index INTEGER NOT NULL DEFAULT 0,
	marker_conf BLOB
);
INSERT INTO meta (id) VALUES (1);

CREATE TABLE jobs (
	id INTEGER PRIMARY KEY,
	state INTEGER NOT NULL,
	queue TEXT NOT NULL,
	type TEXT NOT NULL,
	priority INTEGER NOT NULL,
	ready_at INTEGER NOT NULL,
	created_at INTEGER NOT NULL,
	finished_at INTEGER,
	-- The deadline for the first start, or NULL if it does not apply.
	expires_at INTEGER,
	retention INTEGER,
	agent TEXT,
	error_kind TEXT,
	-- The tags, in the form "|a|b|".
	tags TEXT,
	correlation_id TEXT,
	doc BLOB NOT NULL
);

-- These partial indexes omit completed jobs, which make up most of the rows
-- (docs/decisions/0001-partial-indexes.md). SQLite implicitly appends id to each index. State 1 is
-- scheduled, 2 is pending and 5 is completed.
CREATE INDEX jobs_ready ON jobs (queue, type, priority DESC, ready_at) WHERE state = 2;
CREATE INDEX jobs_due ON jobs (ready_at) WHERE state = 1;
CREATE INDEX jobs_open ON jobs (state) WHERE state <> 5;
CREATE INDEX jobs_expiring ON jobs (expires_at) WHERE expires_at > 0;

CREATE TABLE keys (
	key TEXT PRIMARY KEY,
	job INTEGER NOT NULL,
	hash BLOB
) WITHOUT ROWID;

CREATE TABLE log_heads (
	job INTEGER NOT NULL,
	fence INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (job, fence)
) WITHOUT ROWID;

CREATE TABLE log_chunks (
	id INTEGER PRIMARY KEY,
	doc BLOB NOT NULL
);

CREATE TABLE queues (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

CREATE TABLE agents (
	id TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The "feed" table has a row for each log entry that emitted events. The "requests" table has a row
-- for each log entry that contained request IDs.
CREATE TABLE feed (
	idx INTEGER PRIMARY KEY,
	doc BLOB NOT NULL
);

CREATE TABLE requests (
	idx INTEGER PRIMARY KEY,
	doc BLOB NOT NULL
);
