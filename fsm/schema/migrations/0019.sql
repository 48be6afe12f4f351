-- Version 19: compact storage and retention indexes.
SELECT 1;
