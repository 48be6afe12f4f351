-- Version 8: twins.

-- What an agent should be and what it says it is. The name is that of the agent.
CREATE TABLE twins (
	name TEXT PRIMARY KEY,
	doc BLOB NOT NULL
) WITHOUT ROWID;
