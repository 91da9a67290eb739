-- pg_dump of the archive that heartprobe 0.5.0 wrote along with the folder storage_0_5_0.
-- setup.sql creates the schema heartprobe.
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
    archived timestamp(3) with time zone,
    identity text,
    inherited timestamp(3) with time zone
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
    value text NOT NULL COLLATE pg_catalog."C",
    recorded_ms bigint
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
INSERT INTO heartprobe_data.clusters VALUES ('old', 'http://127.0.0.1:9862', '{"up": 12, "down": 9, "unknown": 1, "critical": 0, "maintenance": 1}', '2027-01-01 07:17:10.531+00', '00:02:00', false, false, '2027-01-01 07:17:14.287+00', '9190f52e8f9a9ab3', NULL);
INSERT INTO heartprobe_data.incidents VALUES ('2027-01-01 07:13:01.155+00', NULL, 'old', 'c369964f928d', 'down', '{web}', '{"id": "c369964f928d", "url": "http://127.0.0.1:9862/incidents/c369964f928d", "kind": "down", "peak": 1, "rule": "cold_start", "wave": 0, "cause": "3 missed in a row", "ended": null, "scope": "target=web/198.19.3.6", "since": "2027-01-01T07:13:01.155Z", "tally": "now 1 of 18 down in web", "total": 1, "until": null, "labels": {"rack": "r3", "group": "web", "target": "198.19.3.6"}, "reason": "hosts were down when the monitor started without history", "follows": [], "summary": "target=web/198.19.3.6: down since 07:13 UTC, 3 missed in a row; now 1 of 18 down in web", "affected": 1, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": null}, "severity": "critical", "continued": false, "withdrawn": 0, "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.incidents VALUES ('2027-01-01 07:13:26.095+00', '2027-01-01 07:13:46.22+00', 'old', '1d21407d4c19', 'down', '{web}', '{"id": "1d21407d4c19", "url": "http://127.0.0.1:9862/incidents/1d21407d4c19", "kind": "down", "peak": 1, "rule": "deadline", "wave": 0, "cause": "3 missed in a row", "ended": "2027-01-01T07:13:46.220Z", "scope": "target=web/198.19.3.1", "since": "2027-01-01T07:13:26.095Z", "tally": "now 2 of 18 down in web", "total": 1, "until": "2027-01-01T07:13:44.175Z", "labels": {"rack": "r3", "group": "web", "target": "198.19.3.1"}, "reason": "a host was down for incident_after", "follows": [], "summary": "target=web/198.19.3.1: down from 07:13 UTC to 07:13 UTC, 3 missed in a row", "affected": 0, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": null}, "severity": "critical", "continued": false, "withdrawn": 0, "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.incidents VALUES ('2027-01-01 07:12:59.186+00', NULL, 'old', 'bdc566f8d7c1', 'unwatched', '{lost}', '{"id": "bdc566f8d7c1", "url": "http://127.0.0.1:9862/incidents/bdc566f8d7c1", "kind": "job", "peak": 1, "rule": "never_answered", "wave": 0, "cause": "lost/192.0.2.1 unreachable: no route", "ended": null, "scope": "unwatched=unreachable", "since": "2027-01-01T07:12:59.186Z", "tally": "1 host", "total": 1, "until": null, "labels": {"group": "lost"}, "reason": "new hosts did not answer", "follows": [], "summary": "lost/192.0.2.1 unreachable: no route; 1 host since 07:12 UTC", "affected": 1, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": null}, "severity": "warning", "continued": false, "withdrawn": 0, "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.incidents VALUES ('2027-01-01 07:13:53.299+00', NULL, 'old', '9a62be65e662', 'job', '{}', '{"id": "9a62be65e662", "url": "http://127.0.0.1:9862/incidents/9a62be65e662", "kind": "job", "peak": 1, "rule": "immediate", "wave": 0, "cause": "backup failed with status 3", "ended": null, "scope": "job=backup", "since": "2027-01-01T07:13:53.299Z", "tally": "", "total": 1, "until": null, "labels": {"job_name": "backup"}, "reason": "this kind of fault is reported as soon as it is found", "follows": [], "summary": "backup failed with status 3", "affected": 1, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": null}, "severity": "critical", "continued": false, "withdrawn": 0, "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.incidents VALUES ('2027-01-01 07:14:49.624+00', NULL, 'old', 'f07e7852ca75', 'down', '{web}', '{"id": "f07e7852ca75", "url": "http://127.0.0.1:9862/incidents/f07e7852ca75", "kind": "down", "peak": 1, "rule": "backoff", "wave": 0, "cause": "3 missed in a row", "ended": null, "scope": "target=web/198.19.2.3", "since": "2027-01-01T07:14:49.624Z", "tally": "now 8 of 18 down in web", "total": 1, "until": null, "labels": {"rack": "r2", "group": "web", "target": "198.19.2.3"}, "reason": "a host reached its deadline while its group was in backoff", "follows": [], "summary": "target=web/198.19.2.3: down since 07:14 UTC, 3 missed in a row; now 8 of 18 down in web", "affected": 1, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": null}, "severity": "critical", "continued": false, "withdrawn": 0, "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.incidents VALUES ('2027-01-01 07:13:56.539+00', '2027-01-01 07:14:10.711+00', 'old', '188524f7af24', 'down', '{web}', '{"id": "188524f7af24", "url": "http://127.0.0.1:9862/incidents/188524f7af24", "kind": "down", "peak": 1, "rule": "deadline", "wave": 0, "cause": "3 missed in a row", "ended": "2027-01-01T07:14:10.711Z", "scope": "target=web/198.19.3.5", "since": "2027-01-01T07:13:56.539Z", "tally": "now 2 of 18 down in web", "total": 1, "until": "2027-01-01T07:14:08.459Z", "labels": {"rack": "r3", "group": "web", "target": "198.19.3.5"}, "reason": "a host was down for incident_after", "follows": [], "summary": "target=web/198.19.3.5: down since 07:13 UTC, 3 missed in a row; 1 not recovered, but in maintenance or removed", "affected": 0, "evidence": {"path": null, "behind": 0, "parent": null, "elsewhere": null}, "severity": "critical", "continued": false, "withdrawn": 1, "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.incidents VALUES ('2027-01-01 07:14:23.603+00', NULL, 'old', 'bc08a1656ca9', 'down', '{switch,web}', '{"id": "bc08a1656ca9", "url": "http://127.0.0.1:9862/incidents/bc08a1656ca9", "kind": "down", "peak": 7, "rule": "half", "wave": 0, "cause": "behind tor-r1", "ended": null, "scope": "rack=r1", "since": "2027-01-01T07:14:23.603Z", "tally": "", "total": 7, "until": null, "labels": {"rack": "r1"}, "reason": "half of a failure domain, or 100 hosts and a tenth of it, went down", "follows": [], "summary": "rack=r1: 7 of 7 hosts down since 07:14 UTC, behind tor-r1", "affected": 7, "evidence": {"path": null, "behind": 6, "parent": {"group": "switch", "target": "tor-r1"}, "elsewhere": [0, 13]}, "severity": "critical", "continued": false, "withdrawn": 0, "successors": [], "measurement": null}');
INSERT INTO heartprobe_data.migrations VALUES (1, '2027-01-01 07:12:58.379004+00');
INSERT INTO heartprobe_data.migrations VALUES (2, '2027-01-01 07:12:58.379004+00');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:13:00.154+00', NULL, false, 'old', 'web', '198.19.3.6', '3 missed in a row', '{"rack": "r3"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:13:25.09+00', '2027-01-01 07:13:44.063+00', false, 'old', 'web', '198.19.3.1', '3 missed in a row', '{"rack": "r3"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:12:59.186+00', NULL, false, 'old', 'lost', '192.0.2.1', 'the monitor cannot send pings there or receive the pongs', '{}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:13:55.538+00', NULL, false, 'old', 'web', '198.19.3.5', '3 missed in a row', '{"rack": "r3"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:22.255+00', NULL, false, 'old', 'web', '198.19.1.2', 'behind tor-r1, which is dead', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:22.755+00', NULL, false, 'old', 'web', '198.19.1.6', 'behind tor-r1, which is dead', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:21.872+00', NULL, false, 'old', 'web', '198.19.1.3', 'behind tor-r1, which is dead', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:22.548+00', NULL, false, 'old', 'switch', 'tor-r1', '3 missed in a row', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:22.095+00', NULL, false, 'old', 'web', '198.19.1.5', 'behind tor-r1, which is dead', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:22.616+00', NULL, false, 'old', 'web', '198.19.1.1', 'behind tor-r1, which is dead', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:22.481+00', NULL, false, 'old', 'web', '198.19.1.4', 'behind tor-r1, which is dead', '{"rack": "r1"}');
INSERT INTO heartprobe_data.outages VALUES ('2027-01-01 07:14:48.615+00', NULL, false, 'old', 'web', '198.19.2.3', '3 missed in a row', '{"rack": "r2"}');
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 2955479, 1463028, 1780, 186147, 467610732, 254133, 18, 10, 0, 'old', 'web', '', '', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 255913, 0, 0, 0, 25978374, 0, 1, 0, 0, 'old', 'shop', '', '', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 596000, 171739, 0, 0, 77935122, 171739, 3, 1, 0, 'old', 'switch', '', '', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 0, 255101, 812, 0, 25978374, 255101, 1, 1, 0, 'old', 'lost', '', '', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 1061843, 285708, 1780, 186147, 155870244, 254133, 6, 3, 0, 'old', 'web', 'rack', 'r3', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 255913, 0, 0, 0, 25978374, 0, 1, 0, 0, 'old', 'shop', 'rack', '', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 255913, 0, 0, 0, 25978374, 0, 1, 0, 0, 'old', 'switch', 'rack', 'r2', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 255913, 0, 0, 0, 25978374, 0, 1, 0, 0, 'old', 'switch', 'rack', 'r3', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 503830, 1031648, 0, 0, 155870244, 172415, 6, 6, 0, 'old', 'web', 'rack', 'r1', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 84174, 171739, 0, 0, 25978374, 171739, 1, 1, 0, 'old', 'switch', 'rack', 'r1', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 1389806, 145672, 0, 0, 155870244, 145672, 6, 1, 0, 'old', 'web', 'rack', 'r2', 255913);
INSERT INTO heartprobe_data.sums VALUES ('2027-01-01 00:00:00+00', 0, 255101, 812, 0, 25978374, 255101, 1, 1, 0, 'old', 'lost', 'rack', '', 255913);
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
