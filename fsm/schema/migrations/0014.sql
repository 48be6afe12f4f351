-- Store run_items in an ordinary table with a separate index, because a row can hold an output of
-- several megabytes. In a WITHOUT ROWID table, SQLite reads the whole row to compare its key, so
-- one large row slows down every lookup and write that passes it in the tree.
ALTER TABLE run_items RENAME TO old_run_items;
CREATE TABLE run_items (
	run INTEGER NOT NULL,
	step TEXT NOT NULL,
	item INTEGER NOT NULL,
	state INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (run, step, item)
);
INSERT INTO run_items SELECT run, step, item, state, doc FROM old_run_items;
DROP TABLE old_run_items;
