-- Version 3: the settings of the cluster, and which jobs came with an idempotency key.

CREATE TABLE settings (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- 1 for a job with an idempotency key, by which the sweep knows how long it is kept.
ALTER TABLE jobs ADD COLUMN keyed INTEGER;
UPDATE jobs SET keyed = 1 WHERE id IN (SELECT job FROM keys);
