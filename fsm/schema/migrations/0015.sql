-- Version 15: artifacts.

-- Artifacts and unfinished uploads. The name column holds the key of an artifact's digest, or of an
-- upload's ID. The due column is the row's expiry time.
CREATE TABLE artifacts (
	name TEXT PRIMARY KEY,
	due INTEGER NOT NULL,
	doc BLOB NOT NULL
) WITHOUT ROWID;

CREATE INDEX artifacts_due ON artifacts (due);

-- The content of artifacts. The rows are large, so this is not a WITHOUT ROWID table.
CREATE TABLE artifact_chunks (
	upload TEXT NOT NULL,
	seq INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (upload, seq)
);

-- The totals of each namespace that has artifacts or uploads.
CREATE TABLE artifact_usage (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
