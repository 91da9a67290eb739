# Rules for Prometheus 2.42 or later. docs/alerting.md tells how to set them up, docs/runbooks.md what to do about an alert.
# After a change: `cargo xtask dashboards`, which makes Grafana's alert rules from these.
#
# One outage is one alert, for the largest part that is down: a service, a host, a group, the fleet. Hosts in maintenance cause none.
#
# for: 30s             Verdicts already ignore short disturbances. In this time, hosts that die together are counted together.
# keep_firing_for: 5m  A host that recovers and dies again is one alert. So no alert may hold back another one while this time runs.
# [2m:15s]             While a larger outage comes and goes, its alert may never be true for 30s. So a smaller one that lasts for 2m
#                      is reported unless the larger one lasts as long: count_over_time(...) > 7 is true for what was there all the time.
groups:
  # Use the recorded names without labels in braces and without ranges: Grafana's rules contain their expressions instead.
  - name: heartprobe-outages
    rules:
      # Monitors whose verdicts count. One that is behind schedule detects dead hosts later, but correctly. One without quorum in its
      # cluster holds no host dead
      - record: instance:heartprobe_monitor_able:info
        expr: |
          heartprobe_monitor_fit
          unless on (instance, job) heartprobe_monitor_unfit{reason!="behind-schedule"} == 1
          unless on (instance, job) heartprobe_cluster_quorum == 0

      # Hosts that are not up. If monitors disagree, the better verdict counts: a host that answers one of them is alive
      - record: target:heartprobe_target_state:min
        expr: |
          min without (instance, job) (heartprobe_target_state > 0 and on (instance, job) instance:heartprobe_monitor_able:info) > 1
          unless on (group, target) heartprobe_target_maintenance

      - record: service:heartprobe_service_state:min
        expr: |
          min without (instance, job) (heartprobe_service_state > 0 and on (instance, job) instance:heartprobe_monitor_able:info) > 1
          unless on (group, target) heartprobe_target_maintenance

      # Hosts that each monitor observes itself. Where monitors share a fleet, heartprobe_targets counts those of the others, too
      - record: instance_group:heartprobe_targets_observed:sum
        expr: |
          sum without (state) (heartprobe_share_targets or heartprobe_targets) > 0
          and on (instance, job) instance:heartprobe_monitor_able:info

      # Groups with hosts behind an interface or a gateway through which most hosts have stopped answering. Such a failure counts only if
      # every monitor that observes hosts of the group has one
      - record: group:heartprobe_mass_failure:max
        expr: |
          max by (scope, name, group) (
            heartprobe_mass_failure{scope!="group"} and on (instance, job) instance:heartprobe_monitor_able:info
          )
          unless on (group) (
            instance_group:heartprobe_targets_observed:sum unless on (instance, job, group) heartprobe_mass_failure
          )

      # Hosts of each group
      - record: group:heartprobe_targets:max
        expr: |
          max by (group) (sum without (state) (heartprobe_targets))

      # Hosts of each group that are dead or zombies, as each monitor knows them
      - record: instance_group:heartprobe_targets_down:sum
        expr: |
          sum without (state) (
            heartprobe_targets{state=~"dead|zombie"} - heartprobe_maintenance_targets or heartprobe_targets{state=~"dead|zombie"}
          ) and on (instance, job) instance:heartprobe_monitor_able:info

      # Groups of which no monitor observes other hosts that are down than those behind such an interface or gateway. With
      # mass_failure: hold these are unknown, and so every host that is dead is another one
      - record: group:heartprobe_mass_failure:explained
        expr: |
          sum by (group) (group:heartprobe_mass_failure:max)
          unless on (group) (
            (sum without (state) (heartprobe_share_targets{state=~"dead|zombie"}) or instance_group:heartprobe_targets_down:sum)
            > on (instance, job, group) sum by (instance, job, group) (heartprobe_mass_failure{scope!="group"})
          )
          unless on (group) (
            instance_group:heartprobe_targets_down:sum > 0
            and on (instance, job, group) (
              heartprobe_targets{state="unknown"}
              >= on (instance, job, group) sum by (instance, job, group) (heartprobe_mass_failure{scope!="group"})
            )
          )

      # Hosts of all other groups that are down, as all monitors see them
      - record: group:heartprobe_targets_down:min
        expr: |
          min by (group) (instance_group:heartprobe_targets_down:sum) unless on (group) group:heartprobe_mass_failure:explained

      # Groups with so many hosts down that these are not reported one by one: more than 10, or at least 3 that are a quarter of the group,
      # or any number if hosts have no series of their own (metrics.detail: groups)
      - record: group:heartprobe_outage:down
        expr: |
          group:heartprobe_targets_down:min > 10
          or
          (group:heartprobe_targets_down:min >= 3 and group:heartprobe_targets_down:min / group:heartprobe_targets:max >= 0.25)
          or
          (group:heartprobe_targets_down:min > 0 unless on (group) heartprobe_target_state)

      - record: group:heartprobe_outage:ratio
        expr: |
          group:heartprobe_outage:down / group:heartprobe_targets:max

      # The share of all hosts that are down, if that is more than 5 % and more than 3 groups are affected
      - record: fleet:heartprobe_outage:ratio
        expr: |
          sum(group:heartprobe_targets_down:min) / sum(group:heartprobe_targets:max) > 0.05
          and
          count(group:heartprobe_targets_down:min > 0) > 3

      # Groups whose hosts are not reported one by one, because a larger outage is
      - record: group:heartprobe_outage:larger
        expr: |
          group:heartprobe_outage:down
          or
          group:heartprobe_mass_failure:explained
          or
          (group:heartprobe_targets:max and on () fleet:heartprobe_outage:ratio)

      # Hosts with more than one dead service
      - record: target:heartprobe_services_dead:several
        expr: |
          count by (group, target) (service:heartprobe_service_state:min == 4) > 1

      # What has lasted for two minutes, since several alerts ask for it
      - record: fleet:heartprobe_outage:lasting
        expr: |
          count_over_time((fleet:heartprobe_outage:ratio)[2m:15s]) > 7

      - record: group:heartprobe_outage_quarter:lasting
        expr: |
          count_over_time((group:heartprobe_outage:ratio >= 0.25)[2m:15s]) > 7

      - record: group:heartprobe_outage:lasting
        expr: |
          count_over_time((group:heartprobe_outage:larger)[2m:15s]) > 7

      - record: target:heartprobe_target_dead:lasting
        expr: |
          count_over_time((target:heartprobe_target_state:min == 4)[2m:15s]) > 7

      - record: service:heartprobe_service_dead:lasting
        expr: |
          count_over_time((service:heartprobe_service_state:min == 4)[2m:15s]) > 7

      - record: target:heartprobe_services_dead:lasting
        expr: |
          count_over_time((target:heartprobe_services_dead:several)[2m:15s]) > 7

      # A group whose hosts are dead has its own alert. With mass_failure: hold they are unknown
      - alert: HeartprobeMassFailure
        expr: |
          sum by (scope, name) (group:heartprobe_mass_failure:max)
          or
          max by (scope, name) (
            heartprobe_mass_failure{scope="group"} and on (instance, job) instance:heartprobe_monitor_able:info
            unless on (group) (group:heartprobe_outage:down or group:heartprobe_mass_failure:max)
          )
        for: 30s
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: Most hosts of a group, or behind an interface or a gateway, are silent.
          description: '{{ $value }} hosts that share {{ $labels.scope }} {{ $labels.name }} do not answer. Look there first.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemassfailure

      - alert: HeartprobeFleetDown
        expr: |
          fleet:heartprobe_outage:ratio
        for: 30s
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: Hosts of many groups are down.
          description: '{{ $value | humanizePercentage }} of all hosts are dead or zombies, or were within the last 5 minutes, in more than 3 groups.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobefleetdown

      - alert: HeartprobeGroupDown
        expr: |
          group:heartprobe_outage:ratio >= 0.25 unless on () fleet:heartprobe_outage:ratio
          or
          group:heartprobe_outage:ratio and group:heartprobe_outage_quarter:lasting
          unless on () fleet:heartprobe_outage:lasting
        for: 30s
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: A quarter of a group or more is down.
          description: '{{ $value | humanizePercentage }} of the hosts of group {{ $labels.group }} are dead or zombies, or were within the last 5 minutes.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobegroupdown

      - alert: HeartprobeGroupDegraded
        expr: |
          group:heartprobe_outage:ratio < 0.25 unless on () fleet:heartprobe_outage:ratio
          or
          group:heartprobe_outage:ratio and count_over_time((group:heartprobe_outage:ratio)[2m:15s]) > 7
          unless group:heartprobe_outage_quarter:lasting
          unless on () fleet:heartprobe_outage:lasting
        for: 30s
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: Many hosts of a group are down.
          description: '{{ $value | humanizePercentage }} of the hosts of group {{ $labels.group }} are dead or zombies, or were within the last 5 minutes.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobegroupdegraded

      - alert: HeartprobeTargetDead
        expr: |
          target:heartprobe_target_state:min == 4 unless on (group) group:heartprobe_outage:larger
          or
          target:heartprobe_target_state:min == 4 and target:heartprobe_target_dead:lasting
          unless on (group) group:heartprobe_outage:lasting
        for: 30s
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: A host is dead.
          description: '{{ $labels.target }} of group {{ $labels.group }} does not answer.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetdead

      # If only one service is dead, HeartprobeServiceDead names it. A host that is dead and a zombie in turn lives, too
      - alert: HeartprobeTargetZombie
        expr: |
          target:heartprobe_target_state:min == 5
          unless on (group, target) count by (group, target) (service:heartprobe_service_state:min == 4) == 1
          unless on (group) group:heartprobe_outage:larger
          or
          target:heartprobe_target_state:min >= 4 < 6 and count_over_time((target:heartprobe_target_state:min >= 4 < 6)[2m:15s]) > 7
          unless target:heartprobe_target_dead:lasting
          unless on (group, target) (
            service:heartprobe_service_dead:lasting
            unless on (group, target) target:heartprobe_services_dead:lasting
          )
          unless on (group) group:heartprobe_outage:lasting
        for: 30s
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: A host lives, but its services or its reflector do not.
          description: '{{ $labels.target }} of group {{ $labels.group }} lives, but several of its services send no heartbeats, or nothing answers pings.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetzombie

      - alert: HeartprobeServiceDead
        expr: |
          service:heartprobe_service_state:min == 4
          unless on (group, target) (target:heartprobe_services_dead:several or target:heartprobe_target_state:min == 4)
          unless on (group) group:heartprobe_outage:larger
          or
          service:heartprobe_service_state:min == 4 and service:heartprobe_service_dead:lasting
          unless on (group, target) target:heartprobe_services_dead:lasting
          unless on (group, target) target:heartprobe_target_dead:lasting
          unless on (group) group:heartprobe_outage:lasting
        for: 30s
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: A service is dead.
          description: '{{ $labels.service }} on {{ $labels.target }} of group {{ $labels.group }} sends no heartbeats or reported a failure; its host is not dead.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobeservicedead

  # These wake nobody. If many hosts of a group have the same problem, only the ten worst are reported.
  - name: heartprobe-troubles
    rules:
      - alert: HeartprobeTargetCritical
        expr: |
          topk by (group) (10, target:heartprobe_target_state:min == 3)
        for: 10m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: A host misses pings, but is not dead.
          description: '{{ $labels.target }} of group {{ $labels.group }} has been critical for 10 minutes.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetcritical

      - alert: HeartprobeTargetOverloaded
        expr: |
          topk by (group) (10, target:heartprobe_target_state:min == 2)
        for: 10m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: A host is overloaded.
          description: '{{ $labels.target }} of group {{ $labels.group }} has answered late or reported too much load for 10 minutes.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetoverloaded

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

      # Only for hosts that are up: others have their own alerts
      - alert: HeartprobeTargetDisputed
        expr: |
          topk by (group) (10,
            max without (instance, job) (heartprobe_target_disputed)
            unless on (group, target) (target:heartprobe_target_state:min or heartprobe_target_maintenance)
          )
        for: 10m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: Some monitors do not reach a host that is up.
          description: '{{ $labels.target }} of group {{ $labels.group }} answers only some monitors of the cluster.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetdisputed

      - alert: HeartprobeGroupImpaired
        expr: |
          min by (group) (
            sum without (state) (
              heartprobe_targets{state=~"overloaded|critical"} - heartprobe_maintenance_targets
              or heartprobe_targets{state=~"overloaded|critical"}
            ) and on (instance, job) instance:heartprobe_monitor_able:info
          ) / group:heartprobe_targets:max > 0.1
        for: 10m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: Many hosts of a group are overloaded or miss pings.
          description: '{{ $value | humanizePercentage }} of the hosts of group {{ $labels.group }} have been overloaded or critical for 10 minutes.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobegroupimpaired

      - alert: HeartprobeTargetFlapping
        expr: |
          topk by (group) (10,
            max without (instance, job) (heartprobe_target_flapping) unless on (group, target) heartprobe_target_maintenance
          )
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A host goes down again and again.
          description: '{{ $labels.target }} of group {{ $labels.group }} has gone down at least three times within a short time.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetflapping

  # These look back for hours, which costs much with many hosts, so they are evaluated less often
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

      # Only if hosts that are up have no series of their own; otherwise HeartprobeTargetFlapping names the host. An outage of many hosts
      # counts as many deaths, so they are compared with how many hosts were dead at the same time.
      - alert: HeartprobeGroupFlapping
        expr: |
          max by (group) (increase(heartprobe_state_changes_total{state="dead"}[1h]))
          > 3 * (1 + max by (group) (max_over_time(heartprobe_targets{state="dead"}[1h])))
          unless on (group) heartprobe_target_state == 1
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: Hosts of a group keep dying and recovering.
          description: 'Hosts of group {{ $labels.group }} died {{ $value | humanize }} times within an hour, few of them at once.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobegroupflapping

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

  - name: heartprobe-monitors
    rules:
      # The dead man's switch: no monitor is scraped, or none can judge its hosts. for: longer than a restart. It silences the alerts of
      # hosts, so it must end soon after its cause.
      - alert: HeartprobeMonitorAbsent
        expr: |
          absent(instance:heartprobe_monitor_able:info)
        for: 1m
        keep_firing_for: 1m
        labels: {severity: critical}
        annotations:
          summary: No monitor watches the hosts.
          description: 'No working monitor is scraped. Hosts that die now are not reported.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorabsent

      - alert: HeartprobeMonitorDown
        expr: |
          up{job="heartprobe"} == 0 and on () instance:heartprobe_monitor_able:info
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: One of several monitors is down.
          description: 'The monitor {{ $labels.instance }} cannot be scraped. Another one watches the hosts.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitordown

      - alert: HeartprobeMonitorBlind
        expr: |
          heartprobe_monitor_unfit{reason="link-down"} == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: An interface of a monitor is down.
          description: 'The monitor {{ $labels.instance }} does not reach all of its targets: an interface is down, or there is none.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorblind

      - alert: HeartprobeMonitorBehindSchedule
        expr: |
          heartprobe_monitor_unfit{reason="behind-schedule"} == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A monitor pings less often than configured.
          description: 'The monitor {{ $labels.instance }} is overloaded, so it detects dead hosts later.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorbehindschedule

      # Any other reason
      - alert: HeartprobeMonitorUnfit
        expr: |
          heartprobe_monitor_unfit{reason!~"link-down|behind-schedule"} == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A monitor cannot judge its hosts.
          description: 'The monitor {{ $labels.instance }} cannot judge its hosts: {{ $labels.reason }}.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorunfit

      - alert: HeartprobeMonitorReceiverLost
        expr: |
          heartprobe_engine_info{receive="socket"}
          and on (instance, job, interface) last_over_time(heartprobe_engine_info{receive!="socket"}[1d])
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A monitor has lost its receive program on an interface.
          description: 'The monitor {{ $labels.instance }} no longer receives by eBPF on {{ $labels.interface }} but through sockets.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorreceiverlost

      - alert: HeartprobeMonitorConfigNotReloaded
        expr: |
          heartprobe_config_last_reload_successful == 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A monitor uses an old configuration.
          description: 'The monitor {{ $labels.instance }} cannot use its new configuration and keeps the old one.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorconfignotreloaded

      - alert: HeartprobeMonitorTargetsNotReloaded
        expr: |
          heartprobe_file_sd_last_read_successful == 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A monitor cannot use a list of targets.
          description: 'The monitor {{ $labels.instance }} keeps the last valid targets of {{ $labels.filename }} of group {{ $labels.group }}.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitortargetsnotreloaded

      - alert: HeartprobeMonitorStorageFailing
        expr: |
          time() - heartprobe_events_recorded_timestamp_seconds > 120
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A monitor cannot write to its disk.
          description: 'The monitor {{ $labels.instance }} cannot record events. After a restart it may have forgotten verdicts, maintenance and actions.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorstoragefailing

      - alert: HeartprobeMonitorNoQuorum
        expr: |
          heartprobe_cluster_quorum == 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: A monitor does not hear most monitors of its cluster.
          description: 'The monitor {{ $labels.instance }} holds no host dead until it hears most monitors of its cluster.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitornoquorum

      # Only if no monitor is down or without quorum: there are other alerts for these
      - alert: HeartprobeMonitorNotHeard
        expr: |
          count by (peer) (heartprobe_cluster_peer_age_seconds > 3)
          unless on () (heartprobe_cluster_quorum == 0 or up{job="heartprobe"} == 0)
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: Other monitors of the cluster do not hear a monitor.
          description: 'The opinions of the monitor {{ $labels.peer }} do not reach {{ $value }} of the others.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitornotheard

      - alert: HeartprobeMonitorNoLeader
        expr: |
          sum(heartprobe_cluster_leader) == 0
          unless on () heartprobe_cluster_quorum == 0
        for: 2m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: No monitor leads the cluster.
          description: 'Verdicts are not affected, but nothing acts on them. The logs of the monitors say why they cannot elect a leader.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitornoleader

      - alert: HeartprobeMonitorFleetDiffers
        expr: |
          count(heartprobe_cluster_fleet_differs == 1)
        for: 10m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: Monitors of the cluster have different groups or targets.
          description: 'Dead hosts that the monitors do not know by the same names may stay unknown. The logs of the monitors name the groups.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorfleetdiffers

      # Without this alert, a host that is dead for only one monitor would never be reported
      - alert: HeartprobeMonitorsDisagree
        expr: |
          max by (group) (instance_group:heartprobe_targets_down:sum) > group:heartprobe_targets_down:min
        for: 10m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: Hosts are down for one monitor but not for another.
          description: '{{ $value }} hosts of group {{ $labels.group }} are down for one monitor, and fewer for another.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorsdisagree

      - alert: HeartprobeActionLimited
        expr: |
          max by (rule) (heartprobe_action_left_alone{limit="at_most"}) > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: An action leaves hosts as they are, because too many are down.
          description: 'The action {{ $labels.rule }} would act on {{ $value }} more hosts if at_most allowed it.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobeactionlimited

      - alert: HeartprobeActionFailing
        expr: |
          max by (rule) (heartprobe_action_waiting) > 0
          and sum by (rule) (increase(heartprobe_action_orders_total{result="failed"}[15m])) > 0
          or sum by (rule) (increase(heartprobe_action_orders_total{result="refused"}[15m])) > 0
        for: 10m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: An action fails.
          description: 'The action {{ $labels.rule }} has failed for 10 minutes, or its receiver has refused a message for good.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobeactionfailing

      - alert: HeartprobeActionsHeld
        expr: |
          heartprobe_actions_suspended{reason="held"} == 1
        for: 1h
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: Somebody holds all actions, and may have forgotten it.
          description: 'The monitor {{ $labels.instance }} carries out no actions.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobeactionsheld

      # Always fires. Send it to a service that raises an alarm when it stops: then Prometheus, Alertmanager or the delivery of alerts is broken
      - alert: Watchdog
        expr: |
          vector(1)
        labels: {severity: none}
        annotations:
          summary: Alerts are delivered.
          description: 'This alert always fires, and shows that alerts are delivered.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#watchdog
