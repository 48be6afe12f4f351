-- Version 5: completed jobs, which are the bulk and never change, many in one row
-- (segment.go). The others stay in jobs.

CREATE TABLE segments (
	-- The ids of its first and its last job, both of one block of ids.
	id INTEGER PRIMARY KEY,
	last INTEGER NOT NULL,
	-- What is true of all its jobs, by which segments are passed over unread: when they
	-- were created and finished, when the first of those with a retention of their own may
	-- be forgotten, and their queues and types as "|a|b|", NULL for many.
	created_from INTEGER NOT NULL,
	created_to INTEGER NOT NULL,
	finished_from INTEGER NOT NULL,
	finished_to INTEGER NOT NULL,
	due INTEGER,
	queues TEXT,
	types TEXT,
	doc BLOB NOT NULL
);
