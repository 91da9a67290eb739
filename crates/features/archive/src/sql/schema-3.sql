-- As in step 2, this gives way to a lock, adds only a column, and is repeatable.
SET LOCAL lock_timeout = '500ms';

-- Why the checks of the host's services failed. Null if none did, or if the writer did not know.
ALTER TABLE heartprobe_data.outages ADD COLUMN IF NOT EXISTS failed_checks text;

CREATE OR REPLACE VIEW heartprobe.outages AS
SELECT cluster, group_name, target, labels, started, ended, planned, cause, failed_checks FROM heartprobe_data.outages;
