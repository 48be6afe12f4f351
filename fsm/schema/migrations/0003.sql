-- The options that agents declare for a task in a queue. The package internal/gate lists the other features
-- of cluster version 3.
CREATE TABLE declarations (name TEXT PRIMARY KEY, table_tag INTEGER DEFAULT 41, doc BLOB NOT NULL) WITHOUT ROWID;
