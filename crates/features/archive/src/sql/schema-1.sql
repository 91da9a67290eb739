-- The tables are private. The views in the schema heartprobe are the interface: docs/archive.md
CREATE SCHEMA IF NOT EXISTS heartprobe_data;
CREATE SCHEMA IF NOT EXISTS heartprobe;

CREATE TABLE heartprobe_data.migrations (version int PRIMARY KEY, applied timestamptz NOT NULL);

-- Monitors count in ms since the Unix epoch.
CREATE FUNCTION heartprobe_data.from_ms(bigint) RETURNS timestamptz IMMUTABLE PARALLEL SAFE RETURN to_timestamp($1::float8 / 1000);
CREATE FUNCTION heartprobe_data.to_ms(timestamptz) RETURNS bigint STABLE PARALLEL SAFE RETURN extract(epoch FROM $1) * 1000;
CREATE FUNCTION heartprobe_data.rfc3339(timestamptz) RETURNS text STABLE PARALLEL SAFE
    RETURN to_char($1 AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"');

CREATE TABLE heartprobe_data.clusters (
    cluster text PRIMARY KEY,
    url text NOT NULL,
    hosts jsonb NOT NULL,
    -- The last heartbeat, by the database's clock.
    seen timestamptz(3) NOT NULL,
    silent_after interval NOT NULL,
    -- Set by another cluster, and cleared by the next heartbeat.
    silent boolean NOT NULL DEFAULT false,
    -- Set by an operator, and cleared likewise.
    retired boolean NOT NULL DEFAULT false,
    -- The cursor: outages and sums are complete until then, by the monitors' clocks.
    archived timestamptz(3)
) WITH (fillfactor = 50);

CREATE TABLE heartprobe_data.outages (
    started timestamptz(3) NOT NULL,
    ended timestamptz(3),
    planned boolean NOT NULL,
    cluster text COLLATE "C" NOT NULL,
    group_name text COLLATE "C" NOT NULL,
    target text COLLATE "C" NOT NULL,
    cause text NOT NULL,
    labels jsonb NOT NULL,
    PRIMARY KEY (cluster, target, group_name, started)
);
CREATE INDEX ON heartprobe_data.outages (cluster, ended);

CREATE TABLE heartprobe_data.incidents (
    started timestamptz(3) NOT NULL,
    ended timestamptz(3),
    cluster text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    kind text NOT NULL,
    groups text[] NOT NULL,
    -- As in /api/v1/incidents.
    report jsonb NOT NULL,
    PRIMARY KEY (cluster, id)
);
CREATE INDEX ON heartprobe_data.incidents (cluster, ended);
CREATE INDEX ON heartprobe_data.incidents (ended DESC);

-- A row covers a day of UTC, or the part of it that one leader has written. Its hosts are those of a group that have this value of
-- this label; the label '' stands for the whole group.
CREATE TABLE heartprobe_data.sums (
    since timestamptz(3) NOT NULL,
    up_ms bigint NOT NULL,
    down_ms bigint NOT NULL,
    unknown_ms bigint NOT NULL,
    maintenance_ms bigint NOT NULL,
    unobserved_ms bigint NOT NULL,
    longest_ms bigint NOT NULL,
    hosts int NOT NULL,
    outages int NOT NULL,
    -- How many of the outages began earlier.
    continued int NOT NULL,
    cluster text COLLATE "C" NOT NULL,
    group_name text COLLATE "C" NOT NULL,
    label text COLLATE "C" NOT NULL,
    value text COLLATE "C" NOT NULL,
    PRIMARY KEY (label, since, cluster, group_name, value)
);
CREATE INDEX ON heartprobe_data.sums (cluster, since);

CREATE VIEW heartprobe.clusters AS
SELECT cluster,
    CASE WHEN silent THEN 'silent'
        WHEN seen < now() - silent_after OR archived IS NULL OR archived < now() - silent_after - interval '3 min' THEN 'stale'
        ELSE 'current' END AS state,
    url, seen, archived,
    (hosts ->> 'up')::bigint AS up, (hosts ->> 'critical')::bigint AS critical, (hosts ->> 'down')::bigint AS down,
    (hosts ->> 'unknown')::bigint AS unknown, (hosts ->> 'maintenance')::bigint AS maintenance
FROM heartprobe_data.clusters WHERE NOT retired;

CREATE VIEW heartprobe.outages AS
SELECT cluster, group_name, target, labels, started, ended, planned, cause FROM heartprobe_data.outages;

CREATE VIEW heartprobe.incidents AS
SELECT cluster, id, kind, report ->> 'severity' AS severity, report ->> 'scope' AS scope, report ->> 'summary' AS summary,
    started, (report ->> 'until')::timestamptz AS recovered, ended,
    (report ->> 'peak')::int AS peak, (report ->> 'total')::int AS total, groups, report -> 'labels' AS labels, report ->> 'url' AS url
FROM heartprobe_data.incidents;

CREATE VIEW heartprobe.daily_availability AS
SELECT cluster, (since AT TIME ZONE 'UTC')::date AS day, group_name, label, value, max(hosts) AS hosts,
    sum(up_ms)::float8 / nullif(sum(up_ms + down_ms), 0) AS availability,
    sum(outages - continued) AS outages,
    sum(up_ms)::float8 / 1000 AS up_seconds, sum(down_ms)::float8 / 1000 AS down_seconds,
    sum(unknown_ms)::float8 / 1000 AS unknown_seconds, sum(maintenance_ms)::float8 / 1000 AS maintenance_seconds,
    sum(unobserved_ms)::float8 / 1000 AS unobserved_seconds
FROM heartprobe_data.sums GROUP BY 1, 2, 3, 4, 5;
