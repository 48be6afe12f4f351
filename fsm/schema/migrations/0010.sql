-- Version 10: what the columns of a segment say, without its document, which fills pages. Lists
-- and the sweep pass over most segments.

CREATE INDEX segments_brief ON segments (id, last, created_from, created_to, finished_from, finished_to, due, queues, types, words);
