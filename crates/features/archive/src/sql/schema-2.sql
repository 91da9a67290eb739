-- While this waits for a lock, as during `pg_dump`, all other clusters wait behind it.
SET LOCAL lock_timeout = '500ms';

-- Only columns, and repeatable: `pg_restore --clean` of an older dump drops only what that dump has.
ALTER TABLE heartprobe_data.clusters
    -- The identity of the monitors that write this row. Null until one that has an identity does.
    ADD COLUMN IF NOT EXISTS identity text,
    -- Monitors with another identity wrote the history until then, so it is never corrected.
    ADD COLUMN IF NOT EXISTS inherited timestamptz(3);

-- How much of the period its writer had a record of. Null in rows of version 0.3.0.
ALTER TABLE heartprobe_data.sums ADD COLUMN IF NOT EXISTS recorded_ms bigint;
