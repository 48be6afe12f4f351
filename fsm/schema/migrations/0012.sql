-- Version 12: local schedules. They are stored in the existing schedules table, so no table
-- changes. A new version is still needed, because schedule documents gain fields that older nodes
-- would ignore.
SELECT 1;
