-- Version 11: placement, and what has happened to agents.

-- Which agent has a sticky key. The name is the key.
CREATE TABLE sticky (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
