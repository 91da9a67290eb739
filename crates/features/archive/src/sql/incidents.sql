-- /api/v1/archive/incidents: $1 since, $2 until, $3 group, $4 kind, $5 after, $6 limit. The open incidents of a retired cluster
-- never end, so they are left out.
WITH wanted AS NOT MATERIALIZED (
    SELECT * FROM heartprobe_data.incidents
    WHERE started < heartprobe_data.from_ms($2::bigint) AND ($3 = '' OR $3 = ANY (groups)) AND ($4 = '' OR kind = $4)
), found AS (
    SELECT * FROM wanted WHERE ended IS NULL AND cluster IN (SELECT cluster FROM heartprobe.clusters)
    UNION ALL
    (SELECT * FROM wanted WHERE ended >= heartprobe_data.from_ms($1::bigint)
        ORDER BY ended DESC, started DESC, cluster, id LIMIT $5::bigint + $6::bigint + 1)
), numbered AS (
    SELECT cluster, kind, report, row_number() OVER (ORDER BY ended DESC, started DESC, cluster, id) - $5::bigint AS place FROM found
)
SELECT json_build_object(
    'incidents', coalesce(json_agg(report || jsonb_build_object('cluster', cluster, 'kind', kind) ORDER BY place)
        FILTER (WHERE place BETWEEN 1 AND $6::bigint), '[]'),
    'next', CASE WHEN max(place) > $6::bigint THEN ($5::bigint + $6::bigint)::text END)::text
FROM numbered
