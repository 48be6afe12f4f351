-- Version 6: policies of jobs.

-- The column keyed of jobs has been 1 for a job with an idempotency key. It is also twice the
-- time until which a job is in the way of others that are the same, by which the sweep knows
-- how long it is kept. Rows of keys are no longer idempotency keys only (apply_meet.go).

-- Batches, and the jobs of each.

CREATE TABLE batches (
	id INTEGER PRIMARY KEY,
	namespace TEXT NOT NULL,
	state INTEGER NOT NULL,
	parent INTEGER,
	doc BLOB NOT NULL
);

-- The id is the last column of each by itself, so lists are read in order.
CREATE INDEX batches_state ON batches (state, namespace);
CREATE INDEX batches_parent ON batches (parent) WHERE parent IS NOT NULL;

-- The batch that counts the job. Jobs without one are not in the index.
ALTER TABLE jobs ADD COLUMN batch INTEGER;
CREATE INDEX jobs_batch ON jobs (batch) WHERE batch IS NOT NULL;

-- What is said of types of jobs. A type without a row is as good as any.
CREATE TABLE types (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- What is done to many jobs. The name is the id.
CREATE TABLE operations (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- How many jobs of each type a queue has, and how many end there.
CREATE TABLE type_counts (
	queue TEXT NOT NULL,
	type TEXT NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (queue, type)
) WITHOUT ROWID;

-- How many dead letters of a queue failed alike. The name is that of the queue, a blank, and
-- the group.
CREATE TABLE error_groups (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The group of a dead letter, with the namespace as in job.Key.
ALTER TABLE jobs ADD COLUMN error_group TEXT;

-- Lists of jobs, by what they ask for (docs/decisions/0019-search.md). The id is the last
-- column of each by itself.
-- The two share the states between them, because each costs every job: one that waits for an
-- agent (2) is in jobs_ready and jobs_place, and one that an agent has (3, 4) in jobs_open.
-- For the same reason what they begin with is one text, not two: the key of the queue, a
-- blank, and the type.
DROP INDEX jobs_ready;
DROP INDEX jobs_open;
ALTER TABLE jobs RENAME COLUMN queue TO place;
UPDATE jobs SET place = place || ' ' || type;
CREATE INDEX jobs_open ON jobs (state) WHERE state <> 2 AND state <> 5;
CREATE INDEX jobs_place ON jobs (place, state) WHERE state NOT IN (3, 4);
CREATE INDEX jobs_correlation ON jobs (correlation_id) WHERE correlation_id IS NOT NULL;
CREATE INDEX jobs_error_group ON jobs (error_group) WHERE error_group IS NOT NULL;

-- The correlation ids, tags and metadata of a segment's jobs (segment_words.go), NULL for
-- not known.
ALTER TABLE segments ADD COLUMN words BLOB;

-- What jobs share: declared limits, and from when on more may start of what names the key of
-- a rate.

CREATE TABLE limits (
	key TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

CREATE TABLE rates (
	key TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The keys that the job shares with others (job.ClaimKey), NULL for none: jobs that wait
-- are found by them.
ALTER TABLE jobs ADD COLUMN claims BLOB;
CREATE INDEX jobs_ready ON jobs (place, claims, priority DESC, ready_at) WHERE state = 2;
