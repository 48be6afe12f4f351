-- Schedule outcomes and trace contexts are new fields of existing rows.
SELECT 1;

CREATE TABLE alerts (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

CREATE TABLE channels (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;

-- The periods that the history covers. step is a period's width in milliseconds, or 0 for a period of uptime.
-- seq numbers the periods of one width in the order in which they were opened.
CREATE TABLE history_periods (
	step INTEGER NOT NULL,
	seq INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (step, seq)
) WITHOUT ROWID;

-- The statistics of one series in one period. The activity column ranks series without decoding their documents.
CREATE TABLE history (
	step INTEGER NOT NULL,
	seq INTEGER NOT NULL,
	namespace TEXT NOT NULL,
	type TEXT NOT NULL,
	queue TEXT NOT NULL,
	schedule TEXT NOT NULL,
	activity INTEGER NOT NULL,
	doc BLOB NOT NULL,
	PRIMARY KEY (step, seq, namespace, type, queue, schedule)
) WITHOUT ROWID;
