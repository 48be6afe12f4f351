-- Version 13: the running digest of apply results (apply_digest.go). It is NULL until the first
-- entry has been applied with this version, and again after a backup is restored.
ALTER TABLE meta ADD COLUMN digest BLOB;
