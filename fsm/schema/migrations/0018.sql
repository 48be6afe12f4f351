-- Schedule outcomes and trace contexts are new fields of existing rows.
SELECT 1;

CREATE TABLE channels (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
