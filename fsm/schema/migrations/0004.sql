-- Version 4: namespaces that were made. The default one has no row. What belongs to a
-- namespace has its name in front of its own (job.Key).

CREATE TABLE namespaces (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
