-- Version 7: jobs that are not worth a row yet.

-- What is open when a busy node writes has mostly ended before it writes again. It stands here
-- until then, many jobs in one row (young.go). A copy for others has none.
CREATE TABLE young (
	id INTEGER PRIMARY KEY,
	doc BLOB NOT NULL
);
