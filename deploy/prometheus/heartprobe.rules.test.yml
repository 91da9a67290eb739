# promtool test rules heartprobe.rules.test.yml
#
# The tests take each alert through its life. Whatever else fires is a failure.
rule_files: [heartprobe.rules.yml]
evaluation_interval: 30s
group_eval_order: [heartprobe-outages, heartprobe-monitors]
tests:
  - name: 'HeartprobeHostsDown'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="rack=r07", total="81", cause="behind tor-r07", site="fra"}', values: '_ 81x4 0x4'}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing", alertname!="Watchdog"})', eval_time: 0s}
      - {expr: *firing, eval_time: 30s, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 2m30s, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}
      - {expr: *firing, eval_time: 1h}
    alert_rule_test:
      - alertname: HeartprobeHostsDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: {kind: 'down', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'rack=r07', total: '81', cause: 'behind tor-r07', site: 'fra'}
            exp_annotations:
              summary: 'rack=r07: behind tor-r07'
              description: 'Hosts that have something in common do not answer. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: 'Without the live sentence, an alert has the one with which its incident opened'
    interval: 30s
    input_series:
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", id="a1", url="u", scope="rack=r07", summary="rack=r07: 60 of 81 hosts down since 22:05 UTC"}', values: '60 81'}
      - {series: 'heartprobe_incident_text{instance="a", job="heartprobe", id="a1", text="rack=r07: 81 of 81 hosts down since 22:05 UTC"}', values: '_ 81 stale'}
    alert_rule_test:
      - alertname: HeartprobeHostsDown
        eval_time: 30s
        exp_alerts:
          - exp_labels: &opened {kind: 'down', id: 'a1', url: 'u', scope: 'rack=r07', summary: 'rack=r07: 60 of 81 hosts down since 22:05 UTC'}
            exp_annotations:
              summary: 'rack=r07: 81 of 81 hosts down since 22:05 UTC'
              description: 'Hosts that have something in common do not answer. u'
              runbook_url: 'u'
      - alertname: HeartprobeHostsDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: *opened
            exp_annotations:
              summary: 'rack=r07: 60 of 81 hosts down since 22:05 UTC'
              description: 'Hosts that have something in common do not answer. u'
              runbook_url: 'u'

  - name: 'An alert keeps its labels, and quotes the monitor that sees the most hosts affected'
    interval: 30s
    input_series:
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="u", scope="group=web", total="337", cause="namely a, b and 14 more"}', values: '1 1 1 300'}
      - {series: 'heartprobe_incident_text{instance="a", job="heartprobe", id="a1", text="group=web: 16 of 337 hosts down from 22:05 UTC to 22:06 UTC, namely a, b and 14 more"}', values: '_ 0 0 stale'}
      - {series: 'heartprobe_incident_text{instance="b", job="heartprobe", id="a1", text="group=web: 2 of 337 hosts down since 22:05 UTC"}', values: '_ 2 stale'}
      - {series: 'heartprobe_incident_text{instance="a", job="heartprobe", id="b2", text="another"}', values: '9x4'}
    alert_rule_test:
      - alertname: HeartprobeHostsDown
        eval_time: 0s
        exp_alerts:
          - exp_labels: {kind: 'down', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'u', scope: 'group=web', total: '337', cause: 'namely a, b and 14 more'}
            exp_annotations:
              summary: 'group=web: namely a, b and 14 more'
              description: 'Hosts that have something in common do not answer. u'
              runbook_url: 'u'
      - alertname: HeartprobeHostsDown
        eval_time: 30s
        exp_alerts:
          - exp_labels: {kind: 'down', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'u', scope: 'group=web', total: '337', cause: 'namely a, b and 14 more'}
            exp_annotations:
              summary: 'group=web: 2 of 337 hosts down since 22:05 UTC'
              description: 'Hosts that have something in common do not answer. u'
              runbook_url: 'u'
      - alertname: HeartprobeHostsDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: {kind: 'down', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'u', scope: 'group=web', total: '337', cause: 'namely a, b and 14 more'}
            exp_annotations:
              summary: 'group=web: 16 of 337 hosts down from 22:05 UTC to 22:06 UTC, namely a, b and 14 more'
              description: 'Hosts that have something in common do not answer. u'
              runbook_url: 'u'
      - alertname: HeartprobeHostsDown
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: {kind: 'down', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'u', scope: 'group=web', total: '337', cause: 'namely a, b and 14 more'}
            exp_annotations:
              summary: 'group=web: namely a, b and 14 more'
              description: 'Hosts that have something in common do not answer. u'
              runbook_url: 'u'

  - name: 'HeartprobeTargetDead'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", group="web", target="web-1"}', values: '1x4 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeTargetDead"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}
    alert_rule_test:
      - alertname: HeartprobeTargetDead
        eval_time: 1m
        exp_alerts:
          - exp_labels: {kind: 'down', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'target=web/web-1', total: '1', group: 'web', target: 'web-1'}
            exp_annotations:
              summary: 'target=web/web-1'
              description: 'A host does not answer. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: 'HeartprobeServiceDead'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="service", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="group=web", total="2000000", service="nginx"}', values: '1000000x4 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeServiceDead"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}
    alert_rule_test:
      - alertname: HeartprobeServiceDead
        eval_time: 1m
        exp_alerts:
          - exp_labels: {kind: 'service', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'group=web', total: '2000000', service: 'nginx'}
            exp_annotations:
              summary: 'group=web'
              description: 'A service sends no heartbeats or reported a failure. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: 'HeartprobeTargetZombie'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="zombie", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", group="web", target="web-1"}', values: '1x4 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeTargetZombie"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}

  - name: HeartprobeJobFailing
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="job", severity="critical", id="a1", since="02:20 UTC", url="http://a:9862/incidents/a1", scope="job=db-1/backup", total="1", cause="backup on db-1 failed with status 3", job_name="backup", target="db-1"}', values: '1x4 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeJobFailing"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}
    alert_rule_test:
      - alertname: HeartprobeJobFailing
        eval_time: 1m
        exp_alerts:
          - exp_labels: {kind: 'job', severity: 'critical', id: 'a1', since: '02:20 UTC', url: 'http://a:9862/incidents/a1', scope: 'job=db-1/backup', total: '1', cause: 'backup on db-1 failed with status 3', job_name: 'backup', target: 'db-1'}
            exp_annotations:
              summary: 'job=db-1/backup: backup on db-1 failed with status 3'
              description: 'A job failed, did not start or runs too long. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: HeartprobeClusterSilent
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="cluster", severity="critical", id="a1", since="02:20 UTC", url="http://a:9862/incidents/a1", scope="cluster=ams", total="1", cause="cluster ams has not written to the archive since 2026-01-31 02:20 UTC"}', values: '1x4 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeClusterSilent"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}

  - name: HeartprobeCertificateExpiring
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", severity="warning", id="a1", url="http://a:9862/incidents/a1", kind="certificate", since="02:20 UTC", scope="certificate=shop.test/1a2b3c4d", total="200", cause="certificate shop.test, issued by R11, expires 2026-01-31 02:20 UTC, on web-1 and 199 more"}', values: '200x7 0x4'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", severity="critical", id="a2", url="http://a:9862/incidents/a2", kind="certificate", since="02:20 UTC", scope="certificate=shop.test/1a2b3c4d", total="200", cause="certificate shop.test, issued by R11, expires 2026-01-31 02:20 UTC, on web-1 and 199 more"}', values: '_x4 200x3 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeCertificateExpiring"}', value: 1}]}
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="HeartprobeCertificateExpiring"}', value: 2}]}
      - {expr: *firing, eval_time: 5m}

  - name: HeartprobePartition
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="partition", severity="critical", id="a1", since="02:20 UTC", url="http://a:9862/incidents/a1", scope="rack=r5<>*", total="40", cause="640 of 640 pairs of hosts cannot reach each other", rack="r5"}', values: '40x4 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobePartition"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}
    alert_rule_test:
      - alertname: HeartprobePartition
        eval_time: 1m
        exp_alerts:
          - exp_labels: {kind: 'partition', severity: 'critical', id: 'a1', since: '02:20 UTC', url: 'http://a:9862/incidents/a1', scope: 'rack=r5<>*', total: '40', cause: '640 of 640 pairs of hosts cannot reach each other', rack: 'r5'}
            exp_annotations:
              summary: 'rack=r5<>*: 640 of 640 pairs of hosts cannot reach each other'
              description: 'Hosts answer the monitor, but do not reach each other. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: HeartprobeGroupLoss
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="loss", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="rack=r20", total="80", cause="loses 30 % of pings"}', values: '80x24 0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="HeartprobeGroupLoss"}', value: 1}]}
      - {expr: *firing, eval_time: 13m}
    alert_rule_test:
      - eval_time: 0m
        alertname: HeartprobeGroupLoss
        exp_alerts:
          - exp_labels: {kind: 'loss', severity: 'critical', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'rack=r20', total: '80', cause: 'loses 30 % of pings'}
            exp_annotations:
              summary: 'rack=r20: loses 30 % of pings'
              description: 'Hosts that have something in common are alive, but lose pings. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: HeartprobeTargetLoss
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="loss", severity="warning", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", cause="loses 30 % of pings", group="web", target="web-1"}', values: '1x24 0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="HeartprobeTargetLoss"}', value: 1}]}
      - {expr: *firing, eval_time: 13m}
    alert_rule_test:
      - eval_time: 0m
        alertname: HeartprobeTargetLoss
        exp_alerts:
          - exp_labels: {kind: 'loss', severity: 'warning', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'target=web/web-1', total: '1', cause: 'loses 30 % of pings', group: 'web', target: 'web-1'}
            exp_annotations:
              summary: 'target=web/web-1: loses 30 % of pings'
              description: 'A host is alive, but loses pings. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: HeartprobeMtuBlackHole
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="mtu", severity="warning", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", cause="packets of 1500 bytes are lost, at most 1400 pass", group="web", target="web-1"}', values: '1x24 0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="HeartprobeMtuBlackHole"}', value: 1}]}
      - {expr: *firing, eval_time: 13m}
    alert_rule_test:
      - eval_time: 0m
        alertname: HeartprobeMtuBlackHole
        exp_alerts:
          - exp_labels: {kind: 'mtu', severity: 'warning', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'target=web/web-1', total: '1', cause: 'packets of 1500 bytes are lost, at most 1400 pass', group: 'web', target: 'web-1'}
            exp_annotations:
              summary: 'target=web/web-1: packets of 1500 bytes are lost, at most 1400 pass'
              description: 'Hosts answer small pings, but not large ones. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: HeartprobeGroupSlow
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="slow", severity="warning", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="site=lon", total="80", cause="48 ms, usually 9 ms"}', values: '80x24 0x10'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="slow", id="a1", symptom="latency"}', values: '0+30x24'}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="HeartprobeGroupSlow"}', value: 1}]}
      - {expr: *firing, eval_time: 13m}
    alert_rule_test:
      - eval_time: 0m
        alertname: HeartprobeGroupSlow
        exp_alerts:
          - exp_labels: {kind: 'slow', severity: 'warning', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'site=lon', total: '80', cause: '48 ms, usually 9 ms'}
            exp_annotations:
              summary: 'site=lon: 48 ms, usually 9 ms'
              description: 'Hosts that have something in common reply much more slowly than usual. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: HeartprobeTargetSlow
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="slow", severity="warning", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", cause="48 ms, usually 9 ms", group="web", target="web-1"}', values: '1x24 0x10'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="slow", id="a1", symptom="latency"}', values: '0+30x24'}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="HeartprobeTargetSlow"}', value: 1}]}
      - {expr: *firing, eval_time: 13m}
    alert_rule_test:
      - eval_time: 0m
        alertname: HeartprobeTargetSlow
        exp_alerts:
          - exp_labels: {kind: 'slow', severity: 'warning', id: 'a1', since: '22:05 UTC', url: 'http://a:9862/incidents/a1', scope: 'target=web/web-1', total: '1', cause: '48 ms, usually 9 ms', group: 'web', target: 'web-1'}
            exp_annotations:
              summary: 'target=web/web-1: 48 ms, usually 9 ms'
              description: 'A host replies much more slowly than usual. http://a:9862/incidents/a1'
              runbook_url: 'http://a:9862/incidents/a1'

  - name: 'HeartprobeTargetFlapping'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="flapping", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", group="web", target="web-1"}', values: '1x4 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeTargetFlapping"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}

  - name: 'HeartprobeTargetOverloaded'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="slow", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", group="web", target="web-1"}', values: '1x24 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m30s}
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeTargetOverloaded"}', value: 1}]}
      - {expr: *firing, eval_time: 13m}

  - name: 'HeartprobeTargetDisputed'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="disputed", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="target=web/web-1", total="1", group="web", target="web-1"}', values: '1x24 0x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m30s}
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeTargetDisputed"}', value: 1}]}
      - {expr: *firing, eval_time: 13m}

  - name: 'HeartprobeIncidentOverflow: a new alert when it has doubled'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="other", total="0"}', values: '8x1 15x1 16x1 3x1 0'}
    promql_expr_test:
      - {expr: *firing, eval_time: 30s, exp_samples: [{labels: '{alertname="HeartprobeIncidentOverflow"}', value: 1}]}
      - {expr: *firing, eval_time: 4m}
      - {expr: 'count by (doublings) (ALERTS{scope="other"})', eval_time: 1m30s, exp_samples: [{labels: '{doublings="3"}', value: 1}]}
      - {expr: 'count by (doublings) (ALERTS{scope="other"})', eval_time: 2m, exp_samples: [{labels: '{doublings="4"}', value: 1}]}
      - {expr: 'count by (doublings) (ALERTS{scope="other"})', eval_time: 3m30s, exp_samples: [{labels: '{doublings="4"}', value: 1}]}

  - name: 'failed scrapes and the death of its monitor resolve no alert'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="rack=r07", total="81", cause="behind tor-r07", site="fra"}', values: '81 stale _ 81 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 30s, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 23h, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}

  - name: 'monitors of a cluster raise one alert, and the last sample of a dead one does not prolong it'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="rack=r07", total="81", cause="behind tor-r07", site="fra"}', values: '81 81 stale'}
      - {series: 'heartprobe_incident_affected{instance="b", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="rack=r07", total="81", cause="behind tor-r07", site="fra"}', values: '80x10 0x30 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 30s, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 6m}
      - {expr: *firing, eval_time: 1h}

  - name: 'the end of an earlier incident does not hide the next one of its scope'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x3000'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", severity="critical", id="a1", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="rack=r07", total="81", cause="behind tor-r07", site="fra"}', values: '81 0 stale'}
      - {series: 'heartprobe_incident_affected{instance="b", job="heartprobe", kind="down", severity="critical", id="b2", since="22:05 UTC", url="http://a:9862/incidents/a1", scope="rack=r07", total="81", cause="behind tor-r07", site="fra"}', values: '_x4 81 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m}
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}

  - name: HeartprobeTargetPathBroken
    interval: 1m
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_path_loss_ratio{instance="a", job="heartprobe", group="web", target="web-1"}', values: '0.4x9 0.9x2 0.4 0.9x15 stale _x8 0.9x10 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m}
      - {expr: *firing, eval_time: 13m}
      - {expr: *firing, eval_time: 18m}
      - expr: *firing
        eval_time: 20m
        exp_samples: &HeartprobeTargetPathBroken [{labels: '{alertname="HeartprobeTargetPathBroken"}', value: 1}]
      - {expr: *firing, eval_time: 37m, exp_samples: *HeartprobeTargetPathBroken}
      - {expr: *firing, eval_time: 45m, exp_samples: *HeartprobeTargetPathBroken}
      - {expr: *firing, eval_time: 60m, exp_samples: *HeartprobeTargetPathBroken}
      - {expr: *firing, eval_time: 75m}

  - name: HeartprobeMonitorAbsent
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x3 stale _ 1x3 stale _x6 1x1 stale _x6 1x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m30s}
      - {expr: *firing, eval_time: 5m30s}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorAbsent [{labels: '{alertname="HeartprobeMonitorAbsent"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorAbsent}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorAbsent}
      - {expr: *firing, eval_time: 15m}

  - name: HeartprobeMonitorDown
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'up{instance="b", job="heartprobe"}', values: '1x3 0 1x3 0x6 1x4 0x6 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorDown [{labels: '{alertname="HeartprobeMonitorDown"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorDown}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorDown}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorDown}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorBlind
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_monitor_unfit{instance="b", job="heartprobe", reason="link-down"}', values: '0x3 1 0x3 1x6 0x4 1x6 0x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorBlind [{labels: '{alertname="HeartprobeMonitorBlind"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorBlind}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorBlind}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorBlind}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorBehindSchedule
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_monitor_unfit{instance="b", job="heartprobe", reason="behind-schedule"}', values: '0x3 1 0x3 1x6 0x4 1x6 0x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorBehindSchedule [{labels: '{alertname="HeartprobeMonitorBehindSchedule"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorBehindSchedule}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorBehindSchedule}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorBehindSchedule}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorUnfit
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_monitor_unfit{instance="b", job="heartprobe", reason="receive-overflow"}', values: '0x3 1 0x3 1x6 0x4 1x6 0x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorUnfit [{labels: '{alertname="HeartprobeMonitorUnfit"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorUnfit}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorUnfit}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorUnfit}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorReceiverLost
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_engine_info{instance="a", job="heartprobe", interface="eth0", receive="xdp-native", transmit="socket"}', values: '1x3 stale 1x3 stale _x6 1x4 stale _x6 1x40'}
      - {series: 'heartprobe_engine_info{instance="a", job="heartprobe", interface="eth0", receive="socket", transmit="socket"}', values: '_x4 1 stale _x3 1x6 stale _x4 1x6 stale'}
      - {series: 'heartprobe_engine_info{instance="a", job="heartprobe", interface="lo", receive="socket", transmit="socket"}', values: '1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorReceiverLost [{labels: '{alertname="HeartprobeMonitorReceiverLost"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorReceiverLost}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorReceiverLost}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorReceiverLost}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorConfigNotReloaded
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_config_last_reload_successful{instance="a", job="heartprobe"}', values: '1x3 0 1x3 0x6 1x4 0x6 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorConfigNotReloaded [{labels: '{alertname="HeartprobeMonitorConfigNotReloaded"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorConfigNotReloaded}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorConfigNotReloaded}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorConfigNotReloaded}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorTargetsNotReloaded
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_file_sd_last_read_successful{instance="a", job="heartprobe", group="web", filename="web.json"}', values: '1x3 0 1x3 0x6 1x4 0x6 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorTargetsNotReloaded [{labels: '{alertname="HeartprobeMonitorTargetsNotReloaded"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorTargetsNotReloaded}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorTargetsNotReloaded}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorTargetsNotReloaded}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorStorageFailing
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      # Tests begin at 0. Events are recorded until minute 5, and from minute 12 on.
      - {series: 'heartprobe_events_recorded_timestamp_seconds{instance="a", job="heartprobe"}', values: '0+30x10 300x13 720+30x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - {expr: *firing, eval_time: 7m}
      - expr: *firing
        eval_time: 9m
        exp_samples: &HeartprobeMonitorStorageFailing [{labels: '{alertname="HeartprobeMonitorStorageFailing"}', value: 1}]
      - {expr: *firing, eval_time: 16m, exp_samples: *HeartprobeMonitorStorageFailing}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeArchiveDelayed
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      # The database is away for the first ten minutes.
      - {series: 'heartprobe_archive_delay_seconds{instance="a", job="heartprobe"}', values: '0+30x20 10x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="HeartprobeArchiveDelayed"}', value: 1}]}
      - {expr: *firing, eval_time: 18m}

  - name: HeartprobeMonitorNoQuorum
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_cluster_quorum{instance="b", job="heartprobe"}', values: '1x3 0 1x3 0x6 1x4 0x6 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorNoQuorum [{labels: '{alertname="HeartprobeMonitorNoQuorum"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorNoQuorum}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorNoQuorum}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorNoQuorum}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorNotHeard
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_cluster_peer_age_seconds{instance="a", job="heartprobe", peer="mon-b"}', values: '1x3 9 1x3 9x6 1x4 9x6 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeMonitorNotHeard [{labels: '{alertname="HeartprobeMonitorNotHeard"}', value: 1}]
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMonitorNotHeard}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeMonitorNotHeard}
      - {expr: *firing, eval_time: 17m, exp_samples: *HeartprobeMonitorNotHeard}
      - {expr: *firing, eval_time: 20m}

  - name: HeartprobeMonitorNoLeader
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_cluster_leader{instance="a", job="heartprobe"}', values: '1x5 0x2 1 0x30 1x40'}
      - {series: 'heartprobe_cluster_leader{instance="b", job="heartprobe"}', values: '0x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m}
      - {expr: *firing, eval_time: 6m}
      - expr: *firing
        eval_time: 8m
        exp_samples: &HeartprobeMonitorNoLeader [{labels: '{alertname="HeartprobeMonitorNoLeader"}', value: 1}]
      - {expr: *firing, eval_time: 22m, exp_samples: *HeartprobeMonitorNoLeader}
      - {expr: *firing, eval_time: 27m}

  - name: HeartprobeMonitorFleetDiffers
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_cluster_fleet_differs{instance="a", job="heartprobe", peer="mon-b"}', values: '0x5 1x10 0 1x30 0x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m}
      - {expr: *firing, eval_time: 18m}
      - expr: *firing
        eval_time: 19m
        exp_samples: &HeartprobeMonitorFleetDiffers [{labels: '{alertname="HeartprobeMonitorFleetDiffers"}', value: 1}]
      - {expr: *firing, eval_time: 27m, exp_samples: *HeartprobeMonitorFleetDiffers}
      - {expr: *firing, eval_time: 32m}

  - name: HeartprobeActionLimited
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_action_left_alone{instance="a", job="heartprobe", rule="drain", limit="at_most"}', values: '0x5 2 0x5 2x10 0x40'}
      - {series: 'heartprobe_action_left_alone{instance="a", job="heartprobe", rule="drain", limit="per_minute"}', values: '2x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m}
      - expr: *firing
        eval_time: 8m
        exp_samples: &HeartprobeActionLimited [{labels: '{alertname="HeartprobeActionLimited"}', value: 1}]
      - {expr: *firing, eval_time: 15m, exp_samples: *HeartprobeActionLimited}
      - {expr: *firing, eval_time: 18m}

  - name: HeartprobeActionLimited does not count the hosts of a group in which none is up
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_action_left_alone{instance="a", job="heartprobe", rule="drain", limit="at_most"}', values: '6x20 7x20'}
      - {series: 'heartprobe_action_failing_open{instance="a", job="heartprobe", rule="drain"}', values: '6x41'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - {expr: *firing, eval_time: 15m, exp_samples: *HeartprobeActionLimited}

  - name: HeartprobeActionFailing
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_action_waiting{instance="a", job="heartprobe", rule="tell"}', values: '0x5 1x10 0 1x30 0x60'}
      - {series: 'heartprobe_action_orders_total{instance="a", job="heartprobe", rule="tell", result="failed"}', values: '0x5 1+1x10 11 12+1x30 43x60'}
      # A program that takes its time
      - {series: 'heartprobe_action_waiting{instance="a", job="heartprobe", rule="restart"}', values: '1x100'}
      - {series: 'heartprobe_action_orders_total{instance="a", job="heartprobe", rule="restart", result="failed"}', values: '0x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m}
      - {expr: *firing, eval_time: 18m}
      - expr: *firing
        eval_time: 20m
        exp_samples: &HeartprobeActionFailing [{labels: '{alertname="HeartprobeActionFailing"}', value: 1}]
      - {expr: *firing, eval_time: 27m, exp_samples: *HeartprobeActionFailing}
      - {expr: *firing, eval_time: 32m}

  - name: HeartprobeActionFailing, by one refusal
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_action_waiting{instance="a", job="heartprobe", rule="tell"}', values: '0x100'}
      - {series: 'heartprobe_action_orders_total{instance="a", job="heartprobe", rule="tell", result="refused"}', values: '0x5 1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - {expr: *firing, eval_time: 15m, exp_samples: *HeartprobeActionFailing}
      - {expr: *firing, eval_time: 30m}

  - name: HeartprobeActionsHeld
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_actions_suspended{instance="a", job="heartprobe", reason="held"}', values: '0x5 1x130 0x60'}
      - {series: 'heartprobe_actions_suspended{instance="a", job="heartprobe", reason="unfit"}', values: '1x200'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1h}
      - expr: *firing
        eval_time: 1h4m
        exp_samples: &HeartprobeActionsHeld [{labels: '{alertname="HeartprobeActionsHeld"}', value: 1}]
      - {expr: *firing, eval_time: 1h12m, exp_samples: *HeartprobeActionsHeld}
      - {expr: *firing, eval_time: 1h15m}

  - name: 'HeartprobeMonitorDown: the others of its cluster do not tell that it is silent'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_cluster_quorum{instance="a", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_cluster_quorum{instance="b", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_cluster_peer_age_seconds{instance="a", job="heartprobe", peer="mon-c"}', values: '3+30x20'}
      - {series: 'heartprobe_cluster_peer_age_seconds{instance="b", job="heartprobe", peer="mon-c"}', values: '3+30x20'}
      - {series: 'up{instance="c", job="heartprobe"}', values: '0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeMonitorDown}

  - name: 'HeartprobeMonitorAbsent: a monitor that cannot judge, beside the reason'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '0x20'}
      - {series: 'heartprobe_monitor_unfit{instance="a", job="heartprobe", reason="link-down"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HeartprobeMonitorAbsent"}', value: 1}
          - {labels: '{alertname="HeartprobeMonitorBlind"}', value: 1}

  - name: 'HeartprobeMonitorAbsent: the last monitor of a cluster'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_cluster_quorum{instance="a", job="heartprobe"}', values: '0x20'}
      - {series: 'up{instance="b", job="heartprobe"}', values: '0x20'}
      - {series: 'up{instance="c", job="heartprobe"}', values: '0x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HeartprobeMonitorAbsent"}', value: 1}
          - {labels: '{alertname="HeartprobeMonitorNoQuorum"}', value: 1}

  - name: 'a site goes dark with its monitor: it pages and keeps its alerts, although another site has the same instance'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe", dc="fra"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra", dc="fra"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_working_timestamp_seconds{instance="a", job="heartprobe", dc="fra"}', values: '0+30x4 stale'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", id="a1", scope="rack=r07", dc="fra"}', values: '81x4 stale'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="down", id="a1", cluster_identity="fra", dc="fra"}', values: '0+30x4 stale'}
      - {series: 'up{instance="a", job="heartprobe", dc="fra"}', values: '1x4 0x60'}
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe", dc="ams"}', values: '1x30 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="ams", dc="ams"}', values: '1x30 stale'}
      - {series: 'heartprobe_monitor_working_timestamp_seconds{instance="a", job="heartprobe", dc="ams"}', values: '0+30x30 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 3m30s, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}, {labels: '{alertname="HeartprobeClusterAbsent"}', value: 1}]}
      - {expr: *firing, eval_time: 15m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}, {labels: '{alertname="HeartprobeClusterAbsent"}', value: 1}]}
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}, {labels: '{alertname="HeartprobeClusterAbsent"}', value: 2}, {labels: '{alertname="HeartprobeMonitorAbsent"}', value: 1}]}

  - name: 'a cluster is absent once its last monitor has no quorum'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x4 stale'}
      - {series: 'up{instance="a", job="heartprobe"}', values: '1x4 0x60'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_monitor_info{instance="b", job="heartprobe", cluster_identity="fra"}', values: '1x60'}
      - {series: 'heartprobe_cluster_quorum{instance="b", job="heartprobe"}', values: '1x20 0x40'}
      - {series: 'heartprobe_monitor_fit{instance="c", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_monitor_info{instance="c", job="heartprobe", cluster_identity="ams"}', values: '1x60'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeMonitorDown"}', value: 1}]}
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="HeartprobeClusterAbsent"}', value: 2}, {labels: '{alertname="HeartprobeMonitorNoQuorum"}', value: 1}]}

  - name: 'the first id of a new member makes no cluster absent'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="first"}', values: '1 stale'}
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '_ 1x4 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '_ 1x4 stale'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x30'}
      - {series: 'heartprobe_monitor_info{instance="b", job="heartprobe", cluster_identity="fra"}', values: '1x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - {expr: *firing, eval_time: 15m}

  - name: 'a monitor that has moved to another cluster does not watch its former one'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_info{instance="b", job="heartprobe", cluster_identity="fra"}', values: '1 stale'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '_ 1x30'}
      - {series: 'heartprobe_monitor_info{instance="b", job="heartprobe", cluster_identity="ams"}', values: '_ 1x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeClusterAbsent"}', value: 1}]}

  - name: 'an alert ends although Prometheus missed the 0, and does not return when the monitor dies'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x4 stale _x34 1x10 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x4 stale _x34 1x10 stale'}
      - {series: 'heartprobe_monitor_working_timestamp_seconds{instance="a", job="heartprobe"}', values: '0+30x4 stale _x34 1200+30x10 stale'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", id="a1", scope="rack=r07"}', values: '81x4 stale'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="down", id="a1", cluster_identity="fra"}', values: '0+30x4 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}, {labels: '{alertname="HeartprobeMonitorAbsent"}', value: 1}]}
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="HeartprobeMonitorAbsent"}', value: 1}]}
      - {expr: *firing, eval_time: 23m}
      - {expr: *firing, eval_time: 40m, exp_samples: [{labels: '{alertname="HeartprobeMonitorAbsent"}', value: 1}]}

  - name: 'an alert ends after the scrape labels have changed'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_working_timestamp_seconds{instance="a", job="heartprobe"}', values: '0+30x4 stale'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", id="a1", scope="rack=r07"}', values: '81x4 stale'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="down", id="a1", cluster_identity="fra"}', values: '0+30x4 stale'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe", env="prod"}', values: '_x5 1x30'}
      - {series: 'heartprobe_monitor_info{instance="b", job="heartprobe", cluster_identity="fra", env="prod"}', values: '_x5 1x30'}
      - {series: 'heartprobe_monitor_working_timestamp_seconds{instance="b", job="heartprobe", env="prod"}', values: '_x5 150+30x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 3m30s}
      - {expr: *firing, eval_time: 15m}

  - name: 'an alert ends after the disk was replaced, once the monitor works'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x30'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="old"}', values: '1x4 stale'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="new"}', values: '_x5 1x25'}
      - {series: 'heartprobe_monitor_working_timestamp_seconds{instance="a", job="heartprobe"}', values: '0+30x4 stale _x14 600+30x10'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", id="a1", scope="rack=r07"}', values: '81x4 stale'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="down", id="a1", cluster_identity="old"}', values: '0+30x4 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 10m}

  - name: 'a peer whose clock is ahead ends no incident that is still reported'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x4'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x4'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="down", id="a1", scope="rack=r07"}', values: '81x4 stale'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="down", id="a1", cluster_identity="fra"}', values: '0+30x4 stale'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x4'}
      - {series: 'heartprobe_monitor_info{instance="b", job="heartprobe", cluster_identity="fra"}', values: '1x4'}
      - {series: 'heartprobe_monitor_working_timestamp_seconds{instance="b", job="heartprobe"}', values: '3600+30x4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="HeartprobeHostsDown"}', value: 1}]}

  - name: 'the symptom of a slow incident chooses its alert, whatever the cause says'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x30'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x30'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="slow", id="a1", target="web-1", cause="other words"}', values: '1x30'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="slow", id="a1", symptom="latency"}', values: '0+30x30'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="slow", id="a2", cause="48 ms, usually 9 ms"}', values: '1x30'}
      - {series: 'heartprobe_incident_reported_timestamp_seconds{instance="a", job="heartprobe", kind="slow", id="a2"}', values: '0+30x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="HeartprobeTargetSlow"}', value: 1}, {labels: '{alertname="HeartprobeTargetOverloaded"}', value: 1}]}

  - name: 'HeartprobeUnwatched leaves the faults of a monitor to their own alerts'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x30'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x30'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="unwatched", id="a1", scope="unwatched=unreachable"}', values: '20x4 0'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="unwatched", id="a2", scope="unwatched=reload/mon-1"}', values: '1x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeUnwatched"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}

  - name: 'HeartprobeUnwatched reports a damaged file, while events are recorded'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x30'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x30'}
      - {series: 'heartprobe_events_recorded_timestamp_seconds{instance="a", job="heartprobe"}', values: '0+30x30'}
      - {series: 'heartprobe_incident_affected{instance="a", job="heartprobe", kind="unwatched", id="a1", scope="unwatched=storage"}', values: '1x4 0'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HeartprobeUnwatched"}', value: 1}]}
      - {expr: *firing, eval_time: 3m}

  - name: 'HeartprobeMonitorNoLeader: the leader of another cluster does not count'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x30'}
      - {series: 'heartprobe_monitor_info{instance="a", job="heartprobe", cluster_identity="fra"}', values: '1x30'}
      - {series: 'heartprobe_cluster_leader{instance="a", job="heartprobe"}', values: '0x30'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x30'}
      - {series: 'heartprobe_monitor_info{instance="b", job="heartprobe", cluster_identity="ams"}', values: '1x30'}
      - {series: 'heartprobe_cluster_leader{instance="b", job="heartprobe"}', values: '1x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m}
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="HeartprobeMonitorNoLeader"}', value: 1}]}

  - name: 'Watchdog fires only while a monitor can alert'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '_ 1x10'}
      - {series: 'heartprobe_monitor_alerting{instance="a", job="heartprobe"}', values: '_ 1 0 stale'}
    promql_expr_test:
      - {expr: &watchdog 'count(ALERTS{alertname="Watchdog", watchdog="heartprobe", alertstate="firing"})', eval_time: 0s}
      - {expr: *watchdog, eval_time: 30s, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: *watchdog, eval_time: 1m}
      - {expr: *watchdog, eval_time: 1m30s}
