-- Version 1: the initial schema.
--
-- Most tables have a doc column, which holds the whole row in MessagePack, followed by a checksum
-- (fsm/record/checksum.go). The other columns of such a table are either keys or values derived
-- from doc for use in queries. Times are integer milliseconds.
--
-- Unless noted otherwise, a text primary key is a model.Key: the resource's name, prefixed with its
-- namespace if that is not the default one.
--
-- Tables with very large rows are not WITHOUT ROWID tables. In those, SQLite reads a whole row to
-- compare its key, so one large row slows down every lookup that passes it.
--
-- A SQLite page does not record which table it belongs to. If a table's rows cannot be compared with
-- an index or with the jobs, its table_tag column holds a number that no other table uses. The column
-- precedes doc, so that reading it needs no overflow pages.

---- Cluster ----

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
	marker_conf BLOB,
	-- The running checksum of command results (fsm/internal/apply/digest.go) and the term history. It is NULL
	-- in a new or newly restored database.
	digest BLOB
);
INSERT INTO meta (id) VALUES (1);

-- The "feed" table has a row for each log entry that emitted events. The "requests" table has a row
-- for each log entry that contained request IDs.
CREATE TABLE feed (idx INTEGER PRIMARY KEY, table_tag INTEGER DEFAULT 1, doc BLOB NOT NULL);
CREATE TABLE requests (idx INTEGER PRIMARY KEY, table_tag INTEGER DEFAULT 2, doc BLOB NOT NULL);

-- At most one row.
CREATE TABLE settings (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 3, doc BLOB NOT NULL) WITHOUT ROWID;

-- The default namespace has no row.
CREATE TABLE namespaces (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 4, doc BLOB NOT NULL) WITHOUT ROWID;

-- Each namespace's quotas, and its usage of the stored_bytes quota. The name column holds the
-- namespace, which is empty for the default namespace.
CREATE TABLE quotas (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 5, doc BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE stored_bytes (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 6, doc BLOB NOT NULL) WITHOUT ROWID;

-- The set that manages each resource, for "orrery apply --prune".
CREATE TABLE resource_owners (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 7, doc BLOB NOT NULL) WITHOUT ROWID;

---- Jobs ----

CREATE TABLE jobs (
	id INTEGER PRIMARY KEY,
	-- 1 scheduled, 2 pending, 3 dispatched, 4 running, 5 completed, 6 failed, 7 timed out,
	-- 8 cancelled, 9 expired.
	state INTEGER NOT NULL,
	-- The queue key and type, separated by a space. Indexing one column is faster than indexing two.
	place TEXT NOT NULL,
	type TEXT NOT NULL,
	priority INTEGER NOT NULL,
	ready_at INTEGER NOT NULL,
	created_at INTEGER NOT NULL,
	finished_at INTEGER,
	-- When the leader must next check the job (record.ExpiryOrNotifyTime), or NULL.
	expires_at INTEGER,
	retention INTEGER,
	agent TEXT,
	error_kind TEXT,
	-- The tags, in the form "|a|b|".
	tags TEXT,
	correlation_id TEXT,
	-- The key of the schedule that created the job.
	schedule TEXT,
	-- Bit 0 is set if the job has an idempotency key. The remaining bits hold the time when the job
	-- stops blocking duplicates. Both affect how long the job is retained.
	keyed INTEGER,
	batch INTEGER,
	-- The error group of a dead letter, as a model.Key.
	error_group TEXT,
	-- The job's model.ConstraintKey, by which pending jobs are grouped.
	claims BLOB,
	pinned_version TEXT,
	-- 1 if the job waits for a retry, and 2 if only its run or root job can retry it.
	retry INTEGER,
	-- When the hold of an unfinished job ends.
	held_until INTEGER,
	-- The payload's offset in doc, if the payload is stored in job_payloads.
	payload_at INTEGER,
	doc BLOB NOT NULL
);

-- Every index entry makes writing a job slower, so each index covers only some jobs. SQLite
-- implicitly appends id to each index. See docs/decisions/0001-partial-indexes.md and 0019-search.md.
CREATE INDEX jobs_due ON jobs (ready_at) WHERE state = 1;
CREATE INDEX jobs_ready ON jobs (place, claims, priority DESC, ready_at) WHERE state = 2;
CREATE INDEX jobs_open ON jobs (state) WHERE state <> 2 AND state <> 5;
CREATE INDEX jobs_place ON jobs (place, state) WHERE state NOT IN (3, 4);
CREATE INDEX jobs_pinned ON jobs (place, pinned_version, state) WHERE pinned_version IS NOT NULL;
CREATE INDEX jobs_expiring ON jobs (expires_at) WHERE expires_at > 0;
CREATE INDEX jobs_schedule ON jobs (schedule) WHERE schedule IS NOT NULL;
CREATE INDEX jobs_batch ON jobs (batch) WHERE batch IS NOT NULL;
CREATE INDEX jobs_correlation ON jobs (correlation_id) WHERE correlation_id IS NOT NULL;
CREATE INDEX jobs_retry ON jobs (retry) WHERE retry IS NOT NULL;
CREATE INDEX jobs_held ON jobs (held_until) WHERE held_until IS NOT NULL;
CREATE INDEX jobs_error_group ON jobs (error_group) WHERE error_group IS NOT NULL;

-- Like expiry_due, for the jobs that are stored as rows. The expressions match expiry.OfJob and
-- sqlJobExpiry in package query.
CREATE INDEX jobs_expiry ON jobs (
	place,
	(1 << state) + (retention IS NOT NULL) * 1024 + coalesce((keyed & 1) * 2048
		+ (min(max(finished_at + coalesce(retention, 0) - created_at, 0) / 3600000, 16777215) << 12)
		+ (min(max((keyed >> 1) - created_at, 0) / 3600000, 16777215) << 36), 0),
	CASE WHEN keyed IS NULL THEN finished_at + coalesce(retention, 0) ELSE created_at END,
	id, finished_at, retention, keyed, created_at, state
) WHERE state >= 5 AND finished_at IS NOT NULL;

-- A large payload is stored outside its job's document, so that it is written only once.
CREATE TABLE job_payloads (job INTEGER PRIMARY KEY, table_tag INTEGER DEFAULT 8, payload BLOB NOT NULL);

-- The finished steps that do not fit into their job's document, and a job's records of its children.
CREATE TABLE job_steps (
	job INTEGER NOT NULL,
	step TEXT NOT NULL,
	number INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (job, step)
);
CREATE INDEX job_steps_number ON job_steps (job, number);
CREATE TABLE job_children (
	job INTEGER NOT NULL,
	step TEXT NOT NULL,
	item INTEGER NOT NULL,
	state INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (job, step, item)
);
-- The children that have not completed, in the order failed, pending, cancelled.
CREATE INDEX job_children_notable ON job_children (job, step, state = 8, state = 2, item) WHERE state <> 5;

-- The logs that are too large for their job's document. A head lists the chunks of one attempt.
CREATE TABLE log_heads (
	job INTEGER NOT NULL,
	fence INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (job, fence)
) WITHOUT ROWID;
CREATE TABLE log_chunks (id INTEGER PRIMARY KEY, doc BLOB NOT NULL);

-- The index of idempotency and deduplication keys (fsm/internal/keyindex).
CREATE TABLE key_buckets (
	first_prefix INTEGER PRIMARY KEY,
	last_change INTEGER NOT NULL,
	doc BLOB NOT NULL
);
CREATE TABLE key_changes (last_change INTEGER PRIMARY KEY, doc BLOB NOT NULL);
-- Lets a starting node list the buckets without reading their pages.
CREATE INDEX key_buckets_directory ON key_buckets (first_prefix, last_change);

CREATE TABLE batches (
	id INTEGER PRIMARY KEY,
	namespace TEXT NOT NULL,
	state INTEGER NOT NULL,
	parent INTEGER,
	doc BLOB NOT NULL
);
CREATE INDEX batches_state ON batches (state, namespace);
CREATE INDEX batches_parent ON batches (parent) WHERE parent IS NOT NULL;

-- Bulk operations. The name column holds the operation's key, which is derived from its ID.
CREATE TABLE operations (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 9, doc BLOB NOT NULL) WITHOUT ROWID;

---- Segments ----

-- A segment packs many completed jobs into one row (fsm/internal/segment).
CREATE TABLE segments (
	-- The first and last job IDs in the segment. The two IDs are in the same range of 1,024 IDs.
	id INTEGER PRIMARY KEY,
	last INTEGER NOT NULL,
	-- The following columns summarize the jobs, so that queries can skip the segment without
	-- decoding it. The "due" column is the earliest expiry time among the jobs that set their own
	-- retention. The "queues" and "types" columns have the form "|a|b|", or are NULL if there are
	-- too many names.
	created_from INTEGER NOT NULL,
	created_to INTEGER NOT NULL,
	finished_from INTEGER NOT NULL,
	finished_to INTEGER NOT NULL,
	queues TEXT,
	types TEXT,
	-- Hashes of the jobs' correlation IDs, tags and metadata, or NULL if there are too many.
	words BLOB,
	doc BLOB NOT NULL
);

-- Lets searches skip most segments without reading the pages that hold their documents.
CREATE INDEX segments_brief ON segments (id, last, created_from, created_to, finished_from, finished_to, queues, types, words);

-- The segments that hold jobs of a schedule or batch (fsm/internal/segment/index.go).
CREATE TABLE segment_owners (
	owner TEXT NOT NULL,
	segment INTEGER NOT NULL,
	PRIMARY KEY (owner, segment)
) WITHOUT ROWID;
CREATE INDEX segment_owners_segment ON segment_owners (segment);

-- The jobs of a segment whose IDs are not consecutive.
CREATE TABLE segment_members (segment INTEGER PRIMARY KEY, jobs BLOB NOT NULL);

-- The first ID of each range that is waiting for compaction (fsm/internal/segment/compact.go).
CREATE TABLE fragmented_ranges (id INTEGER PRIMARY KEY, table_tag INTEGER DEFAULT 10);

---- Queues, types and limits ----

CREATE TABLE queues (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 11, doc BLOB NOT NULL) WITHOUT ROWID;

-- Job type definitions. Jobs may use a type that has no row here.
CREATE TABLE types (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 12, doc BLOB NOT NULL) WITHOUT ROWID;

-- Job counts by state, and recent completions and failures, for each queue and type.
CREATE TABLE type_counts (
	queue TEXT NOT NULL,
	type TEXT NOT NULL,
	table_tag INTEGER DEFAULT 13,
	doc BLOB NOT NULL,
	PRIMARY KEY (queue, type)
) WITHOUT ROWID;

-- Counts of dead letters that failed in the same way. The name column holds the queue key, a space
-- and the group ID.
CREATE TABLE error_groups (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 14, doc BLOB NOT NULL) WITHOUT ROWID;

-- The recent results of each job type in a queue, and of each workflow.
CREATE TABLE result_logs (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 15, doc BLOB NOT NULL) WITHOUT ROWID;

-- The declared limits.
CREATE TABLE limits (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 16, doc BLOB NOT NULL) WITHOUT ROWID;

-- For each rate key, the earliest time at which the next job with that key may start.
CREATE TABLE rates (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 17, doc BLOB NOT NULL) WITHOUT ROWID;

---- Agents ----

CREATE TABLE agents (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 18, doc BLOB NOT NULL) WITHOUT ROWID;

-- The desired and reported state of each agent.
CREATE TABLE twins (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 19, doc BLOB NOT NULL) WITHOUT ROWID;

-- The agent assigned to each sticky key.
CREATE TABLE sticky (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 20, doc BLOB NOT NULL) WITHOUT ROWID;

---- Schedules ----

CREATE TABLE schedules (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 21, doc BLOB NOT NULL) WITHOUT ROWID;

-- The history of each schedule.
CREATE TABLE ticks (
	schedule TEXT NOT NULL,
	seq INTEGER NOT NULL,
	table_tag INTEGER DEFAULT 22,
	doc BLOB NOT NULL,
	PRIMARY KEY (schedule, seq)
) WITHOUT ROWID;

---- Workflows ----

CREATE TABLE workflows (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 23, doc BLOB NOT NULL) WITHOUT ROWID;

-- All versions of each workflow definition. The name column ends with the version number.
CREATE TABLE workflow_versions (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 24, doc BLOB NOT NULL) WITHOUT ROWID;

-- Workflow runs. Three columns need explanation:
--   - "key" identifies the run's concurrency key, if it has one. It is set only while the run is
--     active.
--   - "acts" is set while the leader itself executes one of the run's steps.
--   - "wake" is the time when the leader must advance the run: 1 for immediately, or NULL if no
--     time is set.
CREATE TABLE runs (
	id INTEGER PRIMARY KEY,
	namespace TEXT NOT NULL,
	workflow TEXT NOT NULL,
	state INTEGER NOT NULL,
	parent INTEGER,
	wake INTEGER,
	key TEXT,
	acts INTEGER,
	doc BLOB NOT NULL
);
CREATE INDEX runs_workflow ON runs (namespace, workflow, id) WHERE parent IS NULL;
CREATE INDEX runs_state ON runs (state, id) WHERE state <> 7;
CREATE INDEX runs_parent ON runs (parent, id) WHERE parent IS NOT NULL;
CREATE INDEX runs_wake ON runs (wake, id) WHERE wake IS NOT NULL;
CREATE INDEX runs_key ON runs (key, id) WHERE key IS NOT NULL;
CREATE INDEX runs_acts ON runs (id) WHERE acts IS NOT NULL;

-- The latest rollouts that have taken each lock on each agent.
CREATE TABLE rollout_locks (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 25, doc BLOB NOT NULL) WITHOUT ROWID;

-- The items of loop steps.
CREATE TABLE run_items (
	run INTEGER NOT NULL,
	step TEXT NOT NULL,
	item INTEGER NOT NULL,
	state INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (run, step, item)
);

---- Artifacts ----

-- Artifacts and unfinished uploads. The name column holds the key of an artifact's digest, or of an
-- upload's ID. The due column is the row's expiry time.
CREATE TABLE artifacts (
	name TEXT PRIMARY KEY,
	due INTEGER NOT NULL,
	doc BLOB NOT NULL
) WITHOUT ROWID;
CREATE INDEX artifacts_due ON artifacts (due);

CREATE TABLE artifact_chunks (
	upload TEXT NOT NULL,
	seq INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (upload, seq)
);

-- The totals of each namespace that has artifacts or uploads.
CREATE TABLE artifact_usage (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 26, doc BLOB NOT NULL) WITHOUT ROWID;

---- Access control ----

CREATE TABLE identities (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 27, doc BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE enrollments (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 28, doc BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE secrets (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 29, doc BLOB NOT NULL) WITHOUT ROWID;

-- The name column of these three tables holds a token ID. A revoked key may not enroll again.
CREATE TABLE tokens (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 30, doc BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE join_tokens (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 31, doc BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE revoked_keys (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 32, doc BLOB NOT NULL) WITHOUT ROWID;

-- The name column holds a token ID, and the due column is the token's expiry time.
CREATE TABLE watch_tokens (name TEXT PRIMARY KEY, due INTEGER NOT NULL, doc BLOB NOT NULL) WITHOUT ROWID;
CREATE INDEX watch_tokens_due ON watch_tokens (due);

-- At most one row.
CREATE TABLE access_state (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 33, doc BLOB NOT NULL) WITHOUT ROWID;

-- The audit log. The name column holds the name of the entry's stream and its sequence number.
CREATE TABLE audit (
	name TEXT PRIMARY KEY,
	id INTEGER NOT NULL,
	namespace TEXT NOT NULL,
	doc BLOB NOT NULL
) WITHOUT ROWID;
CREATE INDEX audit_id ON audit (id);
CREATE INDEX audit_namespace ON audit (namespace, id);

-- One row for each identity and category that has audit entries.
CREATE TABLE audit_streams (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 34, doc BLOB NOT NULL) WITHOUT ROWID;

---- Monitoring ----

CREATE TABLE alerts (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 35, doc BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE channels (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 36, doc BLOB NOT NULL) WITHOUT ROWID;

-- The periods that the history covers. step is a period's width in milliseconds, or 0 for a period of uptime.
-- seq numbers the periods of one width in the order in which they were opened.
CREATE TABLE history_periods (
	step INTEGER NOT NULL,
	seq INTEGER NOT NULL,
	table_tag INTEGER DEFAULT 37,
	doc BLOB NOT NULL,
	PRIMARY KEY (step, seq)
) WITHOUT ROWID;

-- The statistics of one series in one period. The activity column ranks series without decoding their documents.
CREATE TABLE history (
	step INTEGER NOT NULL,
	seq INTEGER NOT NULL,
	namespace TEXT NOT NULL,
	type TEXT NOT NULL,
	queue TEXT NOT NULL,
	schedule TEXT NOT NULL,
	activity INTEGER NOT NULL,
	table_tag INTEGER DEFAULT 38,
	doc BLOB NOT NULL,
	PRIMARY KEY (step, seq, namespace, type, queue, schedule)
) WITHOUT ROWID;

---- Retention ----
--
-- These indexes are derived from the documents, and are local to a node.

-- Finished jobs in the order in which the size limit removes them: dead letters last, and without trimmed jobs.
CREATE INDEX jobs_finished ON jobs (state IN (6, 7), finished_at) WHERE state >= 5 AND retention IS NOT -1;

-- The expiry index of segments (kind 1), runs (2) and batches (3). Package expiry explains the columns.
CREATE TABLE expiry (
	kind INTEGER NOT NULL,
	id INTEGER NOT NULL,
	place TEXT NOT NULL,
	class INTEGER NOT NULL,
	at INTEGER NOT NULL,
	base INTEGER NOT NULL,
	unique_until INTEGER NOT NULL,
	-- Not 0 for a run that is deleted with its parent: 1 always, 2 unless the parent is retried.
	held INTEGER NOT NULL,
	finished_at INTEGER NOT NULL,
	PRIMARY KEY (kind, id, place, class)
) WITHOUT ROWID;
CREATE INDEX expiry_due ON expiry (kind, held, place, class, at, id, base, unique_until);
-- Like jobs_finished. 192 selects the states failed and timed_out.
CREATE INDEX expiry_finished ON expiry (class & 192 != 0, finished_at, id) WHERE finished_at != 0 AND held = 0;
CREATE TRIGGER segments_unindex AFTER DELETE ON segments BEGIN
	DELETE FROM expiry WHERE kind = 1 AND id = old.id;
END;

-- The depends_on lists of jobs that have not completed.
CREATE TABLE open_dependencies (job INTEGER NOT NULL, dependency INTEGER NOT NULL, PRIMARY KEY (job, dependency)) WITHOUT ROWID;
CREATE INDEX open_dependencies_target ON open_dependencies (dependency);

-- Deleted runs that still have child runs.
CREATE TABLE deleted_parents (id INTEGER PRIMARY KEY, table_tag INTEGER DEFAULT 39);
CREATE TRIGGER runs_last_child AFTER DELETE ON runs WHEN old.parent IS NOT NULL BEGIN
	DELETE FROM deleted_parents WHERE id = old.parent AND NOT EXISTS (SELECT 1 FROM runs WHERE parent = old.parent);
END;

-- The jobs (kind 0), runs (2) and batches (3) that may refer to an artifact; see expiry.ReferenceHash.
CREATE TABLE artifact_refs (
	kind INTEGER NOT NULL,
	id INTEGER NOT NULL,
	hash INTEGER NOT NULL,
	PRIMARY KEY (kind, id, hash)
) WITHOUT ROWID;
CREATE INDEX artifact_refs_hash ON artifact_refs (hash);
