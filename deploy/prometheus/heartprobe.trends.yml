# Warnings about loss and delay, for which the monitor opens no incident. Their cost grows with the number of hosts that have series
# of their own (metrics.detail). If many hosts of a group have the same problem, only the ten worst are reported.
groups:
  - name: heartprobe-troubles
    rules:
      - alert: HeartprobeTargetPathBroken
        expr: |
          topk by (group) (10,
            max without (instance, job) (heartprobe_target_path_loss_ratio) > 0.5
            unless on (group, target) heartprobe_target_maintenance
          )
        for: 5m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: One of several paths to a host is broken.
          description: 'One path to {{ $labels.target }} of group {{ $labels.group }} loses {{ $value | humanizePercentage }} of the pings.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetpathbroken

  # These look back for hours, so they are evaluated less often
  - name: heartprobe-hours
    interval: 5m
    rules:
      # Hosts that were down are left out. for: until there are enough pings
      - alert: HeartprobeTargetLoss
        expr: |
          topk by (group) (10,
            max without (instance, job) (
              1 - increase(heartprobe_target_pongs_total[1h]) / increase(heartprobe_target_pings_total[1h]) > 0.05
              and min_over_time(heartprobe_target_up[1h]) == 1
            )
            unless on (group, target) (heartprobe_target_path_loss_ratio or max_over_time(heartprobe_target_maintenance[1h]))
          )
        for: 30m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: A host loses pings.
          description: '{{ $labels.target }} of group {{ $labels.group }} lost {{ $value | humanizePercentage }} of its pings within an hour.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetloss

      # Medians, so that single slow pongs do not count
      - alert: HeartprobeTargetSlow
        expr: |
          topk by (group) (10, max without (instance, job) (
            quantile_over_time(0.5, heartprobe_target_rtt_seconds[30m])
            > 2 * quantile_over_time(0.5, heartprobe_target_rtt_seconds[30m] offset 1d) + 0.001
          ) unless on (group, target) heartprobe_target_maintenance)
        for: 5m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: The round-trip time of a host has doubled since yesterday.
          description: 'The round-trip time of {{ $labels.target }} of group {{ $labels.group }} is {{ $value | humanizeDuration }}, more than twice that of yesterday.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetslow

      - alert: HeartprobeGroupSlow
        expr: |
          histogram_quantile(0.5, sum by (group, le) (rate(heartprobe_rtt_seconds_bucket[30m])))
          > 2 * histogram_quantile(0.5, sum by (group, le) (rate(heartprobe_rtt_seconds_bucket[30m] offset 1d))) + 0.001
        for: 5m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: The round-trip time of a group has doubled since yesterday.
          description: 'The median round-trip time of group {{ $labels.group }} is {{ $value | humanizeDuration }}, more than twice that of yesterday.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobegroupslow

      # Where hosts that are up have series of their own, HeartprobeTargetLoss tells which it is
      - alert: HeartprobeGroupLoss
        expr: |
          max by (group) (
            increase(heartprobe_group_pings_missed_total[1h])
            / (increase(heartprobe_group_pings_missed_total[1h]) + increase(heartprobe_rtt_seconds_count[1h]))
          ) > 0.05
          unless on (group) heartprobe_target_state == 1
        for: 30m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: A group loses pings.
          description: 'The hosts of group {{ $labels.group }} lost {{ $value | humanizePercentage }} of their pings within an hour.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobegrouploss
