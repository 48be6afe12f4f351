-- Version 16: access control.

CREATE TABLE secrets (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

CREATE TABLE identities (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The name column holds the namespace, which is empty for the default namespace.
CREATE TABLE quotas (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The name column holds the token's ID.
CREATE TABLE tokens (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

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
CREATE TABLE audit_streams (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- At most one row.
CREATE TABLE access_state (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The name column holds the join token's ID.
CREATE TABLE join_tokens (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The name column holds the agent's key.
CREATE TABLE enrollments (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
