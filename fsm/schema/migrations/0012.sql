-- Version 12: local schedules. They are rows of the table schedules, with fields that earlier
-- versions would pass over.
SELECT 1;
