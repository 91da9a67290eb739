-- A month of 100 clusters with a million hosts each, at 0.004 outages per host and day. Each cluster has 4 groups and 10 sites.
INSERT INTO heartprobe_data.clusters (cluster, url, hosts, seen, silent_after, archived)
SELECT 'c' || c, 'https://monitor.c' || c || '.example.org', '{"up": 999980, "critical": 0, "down": 20, "unknown": 0, "maintenance": 0}',
    now(), '1 day', now()
FROM generate_series(100, 199) c;

INSERT INTO heartprobe_data.outages (cluster, group_name, target, labels, started, ended, planned, cause)
SELECT 'c' || c, 'group' || host % 4, 'host-' || host || '.c' || c,
    ('{"site": "c' || c || '-s' || host % 10 || '", "rack": "r' || host / 40 || '"}')::jsonb,
    started, CASE WHEN n > 20 THEN started + interval '20 s' END, false, '3 missed in a row'
FROM generate_series(100, 199) c, (
    SELECT n, (n::bigint * 618033 + 7) % 1000003 AS host, now() - n * interval '21.6 s' AS started FROM generate_series(4000 * :days, 1, -1) n OFFSET 0
) outage;

-- At worst each outage is an incident of its own. Those of the last day stand for all.
INSERT INTO heartprobe_data.incidents (cluster, id, kind, started, ended, groups, report)
SELECT cluster, id, 'down', started, ended, ARRAY[group_name], jsonb_build_object(
    'id', id, 'kind', 'down', 'scope', scope, 'severity', 'critical', 'affected', (ended IS NULL)::int, 'peak', 1, 'total', 1,
    'summary', scope || ': down from 22:05 UTC to 22:13 UTC, ' || cause, 'cause', cause, 'measurement', NULL,
    'url', 'https://monitor.' || cluster || '.example.org/incidents/' || id,
    'labels', labels || jsonb_build_object('group', group_name, 'target', target),
    'since', heartprobe_data.rfc3339(started), 'until', heartprobe_data.rfc3339(ended), 'ended', heartprobe_data.rfc3339(ended),
    'evidence', '{"elsewhere": null, "parent": null, "behind": 0, "path": null}'::jsonb, 'follows', '[]'::jsonb, 'successors', '[]'::jsonb)
FROM heartprobe_data.outages, left(md5(target || started), 12) id, concat('target=', group_name, '/', target) scope
WHERE cluster LIKE 'c%' AND started > now() - interval '1 day';

INSERT INTO heartprobe_data.sums (cluster, since, group_name, label, value, hosts, outages, continued,
    up_ms, down_ms, unknown_ms, maintenance_ms, unobserved_ms, longest_ms)
SELECT 'c' || c, date_trunc('day', now(), 'UTC') - day * interval '24 h', 'group' || g,
    CASE WHEN s < 10 THEN 'site' ELSE '' END, CASE WHEN s < 10 THEN 'c' || c || '-s' || s ELSE '' END, hosts, hosts / 250, 0,
    hosts * 86399920::bigint, hosts * 80, 0, 0, 0, 20000
FROM generate_series(30, 0, -1) day, generate_series(100, 199) c, generate_series(0, 3) g,
    (SELECT s, CASE WHEN s < 10 THEN 25000 ELSE 250000 END AS hosts FROM generate_series(0, 10) s) site;

ANALYZE heartprobe_data.clusters, heartprobe_data.outages, heartprobe_data.incidents, heartprobe_data.sums;
