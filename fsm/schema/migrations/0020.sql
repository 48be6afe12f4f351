-- Version 20: the set that manages each resource, for "orrery apply --prune".
CREATE TABLE resource_owners (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
