-- /api/v1/archive/clusters. A silent cluster has an incident at each of the others, and its state says that once.
SELECT json_build_object('clusters', coalesce(json_agg(json_build_object(
    'name', cluster, 'url', url, 'state', state,
    'seen', heartprobe_data.rfc3339(seen), 'age_seconds', greatest(floor(extract(epoch FROM now() - seen)), 0),
    'archived', heartprobe_data.rfc3339(archived),
    'hosts', json_build_object('up', up, 'critical', critical, 'down', down, 'unknown', unknown, 'maintenance', maintenance),
    'open_incidents', lasting.count, 'incidents', coalesce(to_json(lasting.lines[1:10]), '[]')
) ORDER BY cluster), '[]'))::text
FROM heartprobe.clusters, LATERAL (
    SELECT count(*), array_agg(
        json_build_object('id', id, 'severity', severity, 'summary', summary, 'peak', peak,
            'since', heartprobe_data.rfc3339(started), 'url', incidents.url)
        ORDER BY array_position('{critical,warning}', severity), peak > 1 DESC, started DESC) AS lines
    FROM heartprobe.incidents WHERE incidents.cluster = clusters.cluster AND ended IS NULL AND recovered IS NULL AND kind <> 'cluster'
        AND NOT EXISTS (SELECT FROM heartprobe_data.incidents stored
            WHERE (stored.cluster, stored.id) = (incidents.cluster, incidents.id) AND stored.report -> 'silenced' IS NOT NULL)
) lasting
