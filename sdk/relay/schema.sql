-- The outbox table of orrery-relay. Requires PostgreSQL 13 or later.
-- Applications set only the job column. The relay deletes a row after Orrery has stored its job.
CREATE TABLE IF NOT EXISTS orrery_outbox (
    id         bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    -- The body of POST /v1/jobs.
    job        json NOT NULL,
    -- Identifies the row in idempotency keys. Unlike id, it never repeats in another table
    -- or after the sequence restarts.
    message_id uuid NOT NULL DEFAULT gen_random_uuid(),
    created_at timestamptz NOT NULL DEFAULT now(),
    -- A relay claims a row by moving this time into the future.
    next_try   timestamptz NOT NULL DEFAULT now(),
    -- Why the job is invalid. The relay skips the row until you set this column to NULL.
    error      text
);

CREATE INDEX IF NOT EXISTS orrery_outbox_ready ON orrery_outbox (next_try, id) WHERE error IS NULL;
