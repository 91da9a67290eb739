-- What each cluster has written from $1 to $2, and whether a part of that lacks the label $3.
SELECT coalesce(json_agg(json_build_object(
    'name', cluster, 'state', state, 'archived', heartprobe_data.to_ms(archived),
    'first', heartprobe_data.to_ms(first), 'lacks_label', coalesce(lacks_label, false)
) ORDER BY cluster), '[]')::text
FROM heartprobe.clusters LEFT JOIN (
    SELECT cluster, min(since) AS first, NOT bool_and(EXISTS (
        SELECT FROM heartprobe_data.sums WHERE label = $3 AND since = periods.since AND cluster = periods.cluster OFFSET 0)) AS lacks_label
    FROM (
        SELECT DISTINCT cluster, since FROM heartprobe_data.sums
        WHERE label = '' AND since >= heartprobe_data.from_ms($1::bigint) AND since < heartprobe_data.from_ms($2::bigint)
    ) periods GROUP BY cluster
) written USING (cluster)
