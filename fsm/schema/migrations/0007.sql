-- Version 7: a staging table for new jobs. It is no longer written.

-- Earlier versions of Orrery stored unfinished jobs in this table, with many jobs in each row. A
-- separate row for each job would have been wasted work, because on a busy node most jobs finish
-- before the next flush. In snapshots and backups, this table is empty. See
-- fsm/internal/tables/staged_jobs.go.
CREATE TABLE young (
	id INTEGER PRIMARY KEY,
	doc BLOB NOT NULL
);
