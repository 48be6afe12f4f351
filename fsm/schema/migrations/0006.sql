-- Version 6: batches, job types, bulk operations, limits, deduplication and search indexes.

-- From this version on, jobs.keyed holds two values. Bit 0 is set if the job has an idempotency
-- key. The remaining bits hold the time when the job stops blocking duplicates. Retention uses
-- these two values to decide when the job can be deleted.
--
-- From this version on, the keys table also holds deduplication keys (fsm/apply_dedup_keys.go).

CREATE TABLE batches (
	id INTEGER PRIMARY KEY,
	namespace TEXT NOT NULL,
	state INTEGER NOT NULL,
	parent INTEGER,
	doc BLOB NOT NULL
);

-- SQLite implicitly appends id to each index, so lists are read in ID order.
CREATE INDEX batches_state ON batches (state, namespace);
CREATE INDEX batches_parent ON batches (parent) WHERE parent IS NOT NULL;

-- The batch that the job belongs to. Jobs without a batch are not indexed.
ALTER TABLE jobs ADD COLUMN batch INTEGER;
CREATE INDEX jobs_batch ON jobs (batch) WHERE batch IS NOT NULL;

-- Job type definitions. Jobs may use a type that has no row here.
CREATE TABLE types (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- Bulk operations. The name column holds the operation's key, which is derived from its ID.
CREATE TABLE operations (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- Job counts by state, and recent completions and failures, for each queue and type.
CREATE TABLE type_counts (
	queue TEXT NOT NULL,
	type TEXT NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (queue, type)
) WITHOUT ROWID;

-- Counts of dead letters that failed in the same way. The name column holds the queue key, a space
-- and the group ID.
CREATE TABLE error_groups (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The error group of a dead letter. The value is prefixed with the job's namespace, as in
-- model.Key.
ALTER TABLE jobs ADD COLUMN error_group TEXT;

-- Indexes for job searches (docs/decisions/0019-search.md). SQLite implicitly appends id to each
-- index.
--
-- Every index entry makes writing a job slower, so each index covers only some states. A pending
-- job (state 2) is in jobs_ready and jobs_place. A dispatched or running job (state 3 or 4) is in
-- jobs_open.
--
-- The new "place" column holds the job's queue key and type, separated by a space. Writing one
-- column is faster than writing two.
DROP INDEX jobs_ready;
DROP INDEX jobs_open;
ALTER TABLE jobs RENAME COLUMN queue TO place;
UPDATE jobs SET place = place || ' ' || type;
CREATE INDEX jobs_open ON jobs (state) WHERE state <> 2 AND state <> 5;
CREATE INDEX jobs_place ON jobs (place, state) WHERE state NOT IN (3, 4);
CREATE INDEX jobs_correlation ON jobs (correlation_id) WHERE correlation_id IS NOT NULL;
CREATE INDEX jobs_error_group ON jobs (error_group) WHERE error_group IS NOT NULL;

-- Hashes of the correlation IDs, tags and metadata of a segment's jobs, or NULL if they were not
-- recorded (fsm/internal/segment/terms.go).
ALTER TABLE segments ADD COLUMN words BLOB;

-- The "limits" table holds the declared limits. The "rates" table has a row for each rate key. The
-- row holds the earliest time at which the next job with that key may start.

CREATE TABLE limits (
	key TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

CREATE TABLE rates (
	key TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The job's constraint key (model.ConstraintKey), or NULL if it has no constraints. Pending jobs
-- are grouped by this column.
ALTER TABLE jobs ADD COLUMN claims BLOB;
CREATE INDEX jobs_ready ON jobs (place, claims, priority DESC, ready_at) WHERE state = 2;
