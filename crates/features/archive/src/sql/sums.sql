-- The sums from $1 to $2 of the group $3 (or of all) and the label $4, for each value of the column $5, the least available first.
-- The row without a name is the total. An outage counts once, however many days it lasts.
-- Two clusters may each have a rack r1, so a value that several clusters have gets a row for each of them.
SELECT coalesce(json_agg(sums), '[]')::text FROM (
    SELECT name, sum(hosts) AS hosts, sum(outages) AS outages, sum(up) AS up, sum(down) AS down, sum(unknown) AS unknown,
        sum(maintenance) AS maintenance, sum(unobserved) AS unobserved, max(longest) AS longest
    FROM (
        SELECT CASE $5 WHEN 'cluster' THEN cluster WHEN 'group' THEN group_name ELSE
                CASE WHEN value <> '' AND min(cluster) OVER same <> max(cluster) OVER same THEN cluster || '/' ELSE '' END || value
            END AS name, max(hosts) AS hosts,
            sum(outages - CASE WHEN since > heartprobe_data.from_ms($1::bigint) THEN continued ELSE 0 END) AS outages,
            sum(up_ms) AS up, sum(down_ms) AS down, sum(unknown_ms) AS unknown, sum(maintenance_ms) AS maintenance,
            sum(unobserved_ms) AS unobserved, max(longest_ms) AS longest
        FROM heartprobe_data.sums
        WHERE label = $4 AND since >= heartprobe_data.from_ms($1::bigint) AND since < heartprobe_data.from_ms($2::bigint)
            AND ($3 = '' OR group_name = $3)
        GROUP BY cluster, group_name, value WINDOW same AS (PARTITION BY value)
    ) parts
    GROUP BY ROLLUP (name) HAVING count(*) > 0
    ORDER BY name IS NOT NULL, sum(up) / nullif(sum(up + down), 0), name LIMIT $6::int
) sums
