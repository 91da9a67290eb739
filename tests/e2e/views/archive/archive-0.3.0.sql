-- pg_dump of an archive that heartprobe 0.3.0 wrote: a rack that was down, a restart of the monitor,
-- and two hosts that are still down, one of them in maintenance. setup.sql creates the schema heartprobe.
CREATE SCHEMA heartprobe_data;
CREATE FUNCTION heartprobe_data.from_ms(bigint) RETURNS timestamp with time zone
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN to_timestamp((($1)::double precision / (1000)::double precision));
CREATE FUNCTION heartprobe_data.rfc3339(timestamp with time zone) RETURNS text
    LANGUAGE sql STABLE PARALLEL SAFE
    RETURN to_char(($1 AT TIME ZONE 'UTC'::text), 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'::text);
CREATE FUNCTION heartprobe_data.to_ms(timestamp with time zone) RETURNS bigint
    LANGUAGE sql STABLE PARALLEL SAFE
    RETURN (EXTRACT(epoch FROM $1) * (1000)::numeric);
CREATE TABLE heartprobe_data.clusters (
    cluster text NOT NULL,
    url text NOT NULL,
    hosts jsonb NOT NULL,
    seen timestamp(3) with time zone NOT NULL,
    silent_after interval NOT NULL,
    silent boolean DEFAULT false NOT NULL,
    retired boolean DEFAULT false NOT NULL,
    archived timestamp(3) with time zone
)
WITH (fillfactor='50');
CREATE VIEW heartprobe.clusters AS
 SELECT clusters.cluster,
        CASE
            WHEN clusters.silent THEN 'silent'::text
            WHEN ((clusters.seen < (now() - clusters.silent_after)) OR (clusters.archived IS NULL) OR (clusters.archived < ((now() - clusters.silent_after) - '00:03:00'::interval))) THEN 'stale'::text
            ELSE 'current'::text
        END AS state,
    clusters.url,
    clusters.seen,
    clusters.archived,
    ((clusters.hosts ->> 'up'::text))::bigint AS up,
    ((clusters.hosts ->> 'critical'::text))::bigint AS critical,
    ((clusters.hosts ->> 'down'::text))::bigint AS down,
    ((clusters.hosts ->> 'unknown'::text))::bigint AS unknown,
    ((clusters.hosts ->> 'maintenance'::text))::bigint AS maintenance
   FROM heartprobe_data.clusters
  WHERE (NOT clusters.retired);
CREATE TABLE heartprobe_data.sums (
    since timestamp(3) with time zone NOT NULL,
    up_ms bigint NOT NULL,
    down_ms bigint NOT NULL,
    unknown_ms bigint NOT NULL,
    maintenance_ms bigint NOT NULL,
    unobserved_ms bigint NOT NULL,
    longest_ms bigint NOT NULL,
    hosts integer NOT NULL,
    outages integer NOT NULL,
    continued integer NOT NULL,
    cluster text NOT NULL COLLATE pg_catalog."C",
    group_name text NOT NULL COLLATE pg_catalog."C",
    label text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL COLLATE pg_catalog."C"
);
CREATE VIEW heartprobe.daily_availability AS
 SELECT sums.cluster,
    ((sums.since AT TIME ZONE 'UTC'::text))::date AS day,
    sums.group_name,
    sums.label,
    sums.value,
    max(sums.hosts) AS hosts,
    ((sum(sums.up_ms))::double precision / (NULLIF(sum((sums.up_ms + sums.down_ms)), (0)::numeric))::double precision) AS availability,
    sum((sums.outages - sums.continued)) AS outages,
    ((sum(sums.up_ms))::double precision / (1000)::double precision) AS up_seconds,
    ((sum(sums.down_ms))::double precision / (1000)::double precision) AS down_seconds,
    ((sum(sums.unknown_ms))::double precision / (1000)::double precision) AS unknown_seconds,
    ((sum(sums.maintenance_ms))::double precision / (1000)::double precision) AS maintenance_seconds,
    ((sum(sums.unobserved_ms))::double precision / (1000)::double precision) AS unobserved_seconds
   FROM heartprobe_data.sums
  GROUP BY sums.cluster, (((sums.since AT TIME ZONE 'UTC'::text))::date), sums.group_name, sums.label, sums.value;
CREATE TABLE heartprobe_data.incidents (
    started timestamp(3) with time zone NOT NULL,
    ended timestamp(3) with time zone,
    cluster text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL,
    groups text[] NOT NULL,
    report jsonb NOT NULL
);
CREATE VIEW heartprobe.incidents AS
 SELECT incidents.cluster,
    incidents.id,
    incidents.kind,
    (incidents.report ->> 'severity'::text) AS severity,
    (incidents.report ->> 'scope'::text) AS scope,
    (incidents.report ->> 'summary'::text) AS summary,
    incidents.started,
    ((incidents.report ->> 'until'::text))::timestamp with time zone AS recovered,
    incidents.ended,
    ((incidents.report ->> 'peak'::text))::integer AS peak,
    ((incidents.report ->> 'total'::text))::integer AS total,
    incidents.groups,
    (incidents.report -> 'labels'::text) AS labels,
    (incidents.report ->> 'url'::text) AS url
   FROM heartprobe_data.incidents;
CREATE TABLE heartprobe_data.outages (
    started timestamp(3) with time zone NOT NULL,
    ended timestamp(3) with time zone,
    planned boolean NOT NULL,
    cluster text NOT NULL COLLATE pg_catalog."C",
    group_name text NOT NULL COLLATE pg_catalog."C",
    target text NOT NULL COLLATE pg_catalog."C",
    cause text NOT NULL,
    labels jsonb NOT NULL
);
CREATE VIEW heartprobe.outages AS
 SELECT outages.cluster,
    outages.group_name,
    outages.target,
    outages.labels,
    outages.started,
    outages.ended,
    outages.planned,
    outages.cause
   FROM heartprobe_data.outages;
CREATE TABLE heartprobe_data.migrations (
    version integer NOT NULL,
    applied timestamp with time zone NOT NULL
);
INSERT INTO heartprobe_data.clusters VALUES ('old', 'http://monitor.example.org', '{"up": 7, "down": 1, "unknown": 0, "critical": 0, "maintenance": 1}', '2026-12-30 03:30:10.846+00', '00:00:12', false, false, '2026-12-30 03:30:11.025+00');
INSERT INTO heartprobe_data.incidents VALUES ('2026-12-30 03:29:12.627+00', '2026-12-30 03:29:35.387+00', 'old', '9ef894a4a2d1', 'down', '{web}', '{"id": "9ef894a4a2d1", "url": "http://monitor.example.org/incidents/9ef894a4a2d1", "kind": "down", "peak": 3, "cause": "", "ended": "2026-12-30T03:29:35.387Z", "scope": "rack=r1", "since": "2026-12-30T03:29:12.627Z", "total": 3, "until": "2026-12-30T03:29:33.354Z", "labels": {"rack": "r1", "group": "web"}, "follows": [], "summary": "rack=r1: 3 of 3 hosts down from 03:29 UTC to 03:29 UTC", "affected": 0, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": [0, 6]}, "severity": "critical", "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.incidents VALUES ('2026-12-30 03:29:44.73+00', NULL, 'old', '0e7d5ac471ca', 'down', '{web}', '{"id": "0e7d5ac471ca", "url": "http://monitor.example.org/incidents/0e7d5ac471ca", "kind": "down", "peak": 1, "cause": "rolling restart", "ended": null, "scope": "group=web", "since": "2026-12-30T03:29:44.730Z", "total": 9, "until": null, "labels": {"group": "web"}, "follows": [], "summary": "group=web: 1 host restarted in 1 min, since 03:29 UTC", "affected": 1, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": null}, "severity": "warning", "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.migrations VALUES (1, '2026-12-30 03:28:59.934959+00');
INSERT INTO heartprobe_data.outages VALUES ('2026-12-30 03:29:12.01+00', '2026-12-30 03:29:33.006+00', false, 'old', 'web', 'web-11', '3 missed in a row', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2026-12-30 03:29:11.59+00', '2026-12-30 03:29:32.624+00', false, 'old', 'web', 'web-12', '3 missed in a row', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2026-12-30 03:29:12.236+00', '2026-12-30 03:29:33.238+00', false, 'old', 'web', 'web-13', '3 missed in a row', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2026-12-30 03:29:43.823+00', NULL, true, 'old', 'web', 'web-21', '3 missed in a row', '{"rack": "r2"}');
INSERT INTO heartprobe_data.outages VALUES ('2026-12-30 03:29:43.684+00', NULL, false, 'old', 'web', 'web-31', '3 missed in a row', '{"rack": "r3"}');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 03:29:49.954+00', 145901, 20843, 0, 20843, 2052, 27113, 9, 1, 1, 'old', 'web', '', '');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 03:29:49.954+00', 41686, 0, 0, 20843, 684, 0, 3, 0, 0, 'old', 'web', 'rack', 'r2');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 03:29:49.954+00', 62529, 0, 0, 0, 684, 0, 3, 0, 0, 'old', 'web', 'rack', 'r1');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 03:29:49.954+00', 41686, 20843, 0, 0, 684, 27113, 3, 1, 1, 'old', 'web', 'rack', 'r3');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 00:00:00+00', 375408, 69302, 0, 8089, 112856787, 21034, 9, 4, 0, 'old', 'web', '', '');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 00:00:00+00', 144663, 6270, 0, 0, 37618929, 6270, 3, 1, 0, 'old', 'web', 'rack', 'r3');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 00:00:00+00', 87901, 63032, 0, 0, 37618929, 21034, 3, 3, 0, 'old', 'web', 'rack', 'r1');
INSERT INTO heartprobe_data.sums VALUES ('2026-12-30 00:00:00+00', 142844, 0, 0, 8089, 37618929, 0, 3, 0, 0, 'old', 'web', 'rack', 'r2');
ALTER TABLE ONLY heartprobe_data.clusters
    ADD CONSTRAINT clusters_pkey PRIMARY KEY (cluster);
ALTER TABLE ONLY heartprobe_data.incidents
    ADD CONSTRAINT incidents_pkey PRIMARY KEY (cluster, id);
ALTER TABLE ONLY heartprobe_data.migrations
    ADD CONSTRAINT migrations_pkey PRIMARY KEY (version);
ALTER TABLE ONLY heartprobe_data.outages
    ADD CONSTRAINT outages_pkey PRIMARY KEY (cluster, target, group_name, started);
ALTER TABLE ONLY heartprobe_data.sums
    ADD CONSTRAINT sums_pkey PRIMARY KEY (label, since, cluster, group_name, value);
CREATE INDEX incidents_cluster_ended_idx ON heartprobe_data.incidents USING btree (cluster, ended);
CREATE INDEX incidents_ended_idx ON heartprobe_data.incidents USING btree (ended DESC);
CREATE INDEX outages_cluster_ended_idx ON heartprobe_data.outages USING btree (cluster, ended);
CREATE INDEX sums_cluster_since_idx ON heartprobe_data.sums USING btree (cluster, since);
