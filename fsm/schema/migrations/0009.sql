-- Version 9: workflows and their runs.

CREATE TABLE workflows (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- All versions of each workflow definition. The name column ends with the version number.
CREATE TABLE workflow_versions (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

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

-- The items of loop steps.
CREATE TABLE run_items (
	run INTEGER NOT NULL,
	step TEXT NOT NULL,
	item INTEGER NOT NULL,
	state INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (run, step, item)
) WITHOUT ROWID;
