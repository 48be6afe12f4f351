-- Each namespace's usage of the stored_bytes quota. The name column holds the namespace.
CREATE TABLE stored_bytes (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The agent keys that may not enroll again. The name column holds the key's token ID.
CREATE TABLE revoked_keys (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
