-- Version 16: access control.

CREATE TABLE identities (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The name column holds the token's ID.
CREATE TABLE tokens (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
