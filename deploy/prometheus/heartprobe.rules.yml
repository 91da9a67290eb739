# Rules for Prometheus 2.42 or later.
# docs/reference/alerting.md tells how to set them up, docs/runbooks.md what to do about an alert.
# After a change: `cargo xtask dashboards`, which makes Grafana's alert rules from these.
groups:
  # The monitor opens one incident for each cause, and sets its severity. Each rule only turns the incidents of one kind into alerts.
  #
  # last_over_time  An alert continues through failed scrapes, and for a day after its monitor has died.
  # min             An incident that has ended is 0 and its id is never used again, so one monitor that reports the end is enough.
  # max_over_time   The value is the peak of affected hosts, so a threshold on it resolves no alert before its incident ends.
  # query           The monitor's sentence changes. As a label it would make a new alert each time.
  # else            During failed scrapes: the sentence with which the incident opened, or else its scope and cause.
  - name: heartprobe-outages
    rules:
      # Incidents whose 0 may never have been scraped: their cluster went on working for a minute after it last reported them.
      # The inner term gives each cluster_identity the latest time of its monitors, even if a new disk has since changed their cluster_identity.
      - record: heartprobe:dropped_incidents
        expr: |
          max by (id) (last_over_time(heartprobe_incident_reported_timestamp_seconds[1d])) + 60
          < max by (id) (
            0 * last_over_time(heartprobe_incident_reported_timestamp_seconds[1d])
            + on (cluster_identity) group_left () max by (cluster_identity) (
              0 * last_over_time(heartprobe_monitor_info[1d])
              + ignoring (cluster_identity) group_left () last_over_time(heartprobe_monitor_working_timestamp_seconds[1d])
            )
          )
          unless on (id) heartprobe_incident_affected > 0

      # Slower than usual, as opposed to overloaded
      - record: heartprobe:latency_incidents
        expr: |
          group by (id) (last_over_time(heartprobe_incident_reported_timestamp_seconds{symptom="latency"}[1d]))

      - alert: HeartprobeHostsDown
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="down", target="", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="down", target="", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: &sentence '{{ range printf "topk(1, heartprobe_incident_text{id=%q})" $labels.id | query }}{{ .Labels.text }}{{ else }}{{ with $labels.summary }}{{ . }}{{ else }}{{ $labels.scope }}{{ with $labels.cause }}: {{ . }}{{ end }}{{ end }}{{ end }}'
          description: 'Hosts that have something in common do not answer. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeTargetDead
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="down", target!=""}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'A host does not answer. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeTargetZombie
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="zombie", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="zombie", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'Several services, or the reflector, are dead. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeServiceDead
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="service", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="service", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'A service sends no heartbeats or reported a failure. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeJobFailing
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="job"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'A job failed, did not start or runs too long. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobePartition
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="partition"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'Hosts answer the monitor, but do not reach each other. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeClusterSilent
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="cluster"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'The monitors of another cluster are dead, or do not reach the archive. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      # The excluded causes have their own alerts, in the next group. That of `storage` covers only events.
      - alert: HeartprobeUnwatched
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="unwatched", scope!~"unwatched=(quorum|discovery|reload|overload|notifications)(/.*)?"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'The monitor cannot watch some hosts or jobs, and would miss their failure. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      # A warning and its critical successor are two incidents, and so two alerts
      - alert: HeartprobeCertificateExpiring
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="certificate"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'A certificate expires soon, or has expired. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeGroupLoss
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="loss", target="", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="loss", target="", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'Hosts that have something in common are alive, but lose pings. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeTargetLoss
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="loss", target!=""}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'A host is alive, but loses pings. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeMtuBlackHole
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="mtu", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="mtu", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'Hosts answer small pings, but not large ones. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeTargetFlapping
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="flapping", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="flapping", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'Hosts go down repeatedly. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeGroupSlow
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="slow", target="", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="slow", target="", scope!="other"}[1d])) > 0
          and on (id) heartprobe:latency_incidents
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'Hosts that have something in common reply much more slowly than usual. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeTargetSlow
        expr: |
          min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="slow", target!=""}[1d])) > 0
          and on (id) heartprobe:latency_incidents
          unless on (id) heartprobe:dropped_incidents
        annotations:
          summary: *sentence
          description: 'A host replies much more slowly than usual. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      # for: longer than resolve_after, so that a short peak raises no alert
      - alert: HeartprobeTargetOverloaded
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="slow", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="slow", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:latency_incidents
          unless on (id) heartprobe:dropped_incidents
        for: 10m
        annotations:
          summary: *sentence
          description: 'Hosts answer late or report too much load. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      - alert: HeartprobeTargetDisputed
        expr: |
          max without (instance, job) (max_over_time(heartprobe_incident_affected{kind="disputed", scope!="other"}[1d]))
          and min without (instance, job) (last_over_time(heartprobe_incident_affected{kind="disputed", scope!="other"}[1d])) > 0
          unless on (id) heartprobe:dropped_incidents
        for: 10m
        annotations:
          summary: *sentence
          description: 'Hosts are alive, but some or all monitors do not reach them. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      # Hosts beyond max_open. The label doublings makes it a new alert whenever their number passes a power of two
      - alert: HeartprobeIncidentOverflow
        expr: |
          (
            max without (instance, job) (max_over_time(heartprobe_incident_affected{scope="other"}[1d]))
            and min without (instance, job) (last_over_time(heartprobe_incident_affected{scope="other"}[1d])) > 0
            unless on (id) heartprobe:dropped_incidents
          )
          * on (id) group_left (doublings) count_values by (id) ("doublings",
            floor(log2(max by (id) (max_over_time(heartprobe_incident_affected{scope="other"}[1d]))))
          )
        annotations:
          summary: *sentence
          description: 'These hosts are too many to have an incident each. {{ $labels.url }}'
          runbook_url: '{{ $labels.url }}'

      # One broken path of so many that the host is not lossy. At most ten hosts of a group are reported
      - alert: HeartprobeTargetPathBroken
        expr: |
          topk by (group) (10,
            max without (instance, job) (heartprobe_target_path_loss_ratio) > 0.5
            unless on (group, target) (heartprobe_target_maintenance or heartprobe_target_loss_ratio)
          )
        for: 5m
        keep_firing_for: 15m
        labels: {severity: warning}
        annotations:
          summary: One of several paths to a host is broken.
          description: 'One path to {{ $labels.target }} of group {{ $labels.group }} loses {{ $value | humanizePercentage }} of the pings.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetpathbroken

  - name: heartprobe-monitors
    rules:
      # Monitors that can judge their hosts. One that is behind schedule judges later, but correctly
      - record: heartprobe:working_monitors
        expr: |
          heartprobe_monitor_fit
          unless ignoring (reason) heartprobe_monitor_unfit{reason!="behind-schedule"} == 1
          unless heartprobe_cluster_quorum == 0

      # The monitors of the last day that share no cluster_identity with a working monitor
      - record: heartprobe:monitors_of_absent_clusters
        expr: |
          last_over_time(heartprobe_monitor_info[1d])
          unless ignoring (cluster_identity) (
            last_over_time(heartprobe_monitor_info[1d]) and on (cluster_identity) (
              heartprobe_monitor_info and ignoring (cluster_identity) heartprobe:working_monitors
            )
          )

      # for: longer than a restart
      - alert: HeartprobeMonitorAbsent
        expr: |
          absent(heartprobe:working_monitors)
        for: 1m
        keep_firing_for: 1m
        labels: {severity: critical}
        annotations:
          summary: No monitor watches the hosts.
          description: 'No working monitor is scraped. Hosts that die now are not reported.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitorabsent

      # With only one cluster, HeartprobeMonitorAbsent says the same
      - alert: HeartprobeClusterAbsent
        expr: |
          heartprobe:monitors_of_absent_clusters
          and on () (heartprobe:working_monitors or count(group by (cluster_identity) (last_over_time(heartprobe_monitor_info[1d]))) > 1)
        for: 1m
        keep_firing_for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No monitor watches the hosts of {{ $labels.instance }}.'
          description: 'Neither {{ $labels.instance }} nor another monitor of its cluster works. Their site may be down. This alert expires a day after their last scrape.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobeclusterabsent

      - alert: HeartprobeMonitorDown
        expr: |
          up{job="heartprobe"} == 0 and on () heartprobe:working_monitors
          unless ignoring (cluster_identity) heartprobe:monitors_of_absent_clusters
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: One of several monitors is down.
          description: 'The monitor {{ $labels.instance }} cannot be scraped.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobemonitordown

      # A link that hides fewer targets raises HeartprobeUnwatched
      - alert: HeartprobeMonitorBlind
        expr: |
          heartprobe_monitor_unfit{reason="link-down"} == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: An interface of a monitor is down.
          description: 'The monitor {{ $labels.instance }} does not reach most of its targets: an interface is down, or there is none.'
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

      - alert: HeartprobeArchiveDelayed
        expr: |
          heartprobe_archive_delay_seconds > 300
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: The archive is behind.
          description: 'The monitor {{ $labels.instance }} does not reach the database, or its cluster cannot write to it. Views of all clusters are out of date.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobearchivedelayed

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

      # No monitor leads at all, or only those of other clusters do
      - alert: HeartprobeMonitorNoLeader
        expr: |
          sum(heartprobe_cluster_leader) == 0
          unless on () heartprobe_cluster_quorum == 0
          or on () group by (cluster_identity) (heartprobe_monitor_info and ignoring (cluster_identity) heartprobe_cluster_leader)
          unless on (cluster_identity) (heartprobe_monitor_info and ignoring (cluster_identity) (heartprobe_cluster_leader == 1 or heartprobe_cluster_quorum == 0))
        for: 2m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: No monitor leads the cluster.
          description: 'Verdicts are not affected, but rules on verdicts with command, webhook or haproxy do not run. The logs of the monitors say why they cannot elect a leader.'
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

      - alert: HeartprobeActionLimited
        expr: |
          max by (rule) (
            heartprobe_action_left_alone{limit="at_most"} - ignoring (limit) heartprobe_action_failing_open
            or ignoring (limit) heartprobe_action_left_alone{limit="at_most"}
          ) > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The action {{ $labels.rule }} has reached its safety limit, and skips some failed hosts. Run heartprobe status to see which.'
          description: 'Because of at_most, the action {{ $labels.rule }} has skipped {{ $value }} hosts. If heartprobe status names none, they have recovered, and this alert ends within five minutes.'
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
          description: 'The monitor {{ $labels.instance }} carries out no actions other than pages.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobeactionsheld

      # Fires while the chain from pings to alerts works. Send it to a service that raises an alarm when it stops.
      # The second line selects nothing, but fails when the incidents cannot be queried
      # Route it by the label watchdog: kube-prometheus has an alert of this name that always fires
      - alert: Watchdog
        expr: |
          group(heartprobe_monitor_alerting == 1)
          or count(last_over_time(heartprobe_incident_affected[1d])) < 0
        labels: {severity: none, watchdog: heartprobe}
        annotations:
          summary: Alerts are delivered.
          description: 'This alert fires while a monitor works and alerts are delivered.'
          runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#watchdog
