# promtool test rules heartprobe.rules.test.yml
#
# The first tests take each alert through its life: just below its condition, or true for too short a time; firing; well again for a
# short time, during which it goes on firing; ended. Whatever else fires is a failure.
rule_files: [heartprobe.rules.yml]
evaluation_interval: 30s
group_eval_order: [heartprobe-outages, heartprobe-troubles, heartprobe-hours, heartprobe-monitors]
tests:
  - name: HeartprobeTargetDead
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '3x3 4 1 4x6 1x4 4x4 1x40'}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing", alertname!="Watchdog"})', eval_time: 1m30s}
      - {expr: *firing, eval_time: 2m30s}
      - {expr: *firing, eval_time: 3m}
      - expr: *firing
        eval_time: 3m30s
        exp_samples: &HeartprobeTargetDead [{labels: '{alertname="HeartprobeTargetDead"}', value: 1}]
      - {expr: *firing, eval_time: 7m, exp_samples: *HeartprobeTargetDead}
      - {expr: *firing, eval_time: 10m, exp_samples: *HeartprobeTargetDead}
      - {expr: *firing, eval_time: 14m30s, exp_samples: *HeartprobeTargetDead}
      - {expr: *firing, eval_time: 16m30s}

  - name: hosts in maintenance cause no alert before its end
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '7x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '3x100'}
      - {series: 'heartprobe_maintenance_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '1x100'}
      - {series: 'heartprobe_maintenance_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '3x20 2x20 _x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x100'}
      - {series: 'heartprobe_target_maintenance{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x20 stale'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-2"}', values: '4x100'}
      - {series: 'heartprobe_target_maintenance{instance="a", job="heartprobe", group="web", target="web-2"}', values: '1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - {expr: *firing, eval_time: 15m, exp_samples: *HeartprobeTargetDead}

  - name: HeartprobeServiceDead
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x3 5x6 1x4 5x4 1x40'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-1", service="db"}', values: '3x3 4x6 1x4 4x4 1x40'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-1", service="web"}', values: '1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m30s}
      - expr: *firing
        eval_time: 2m30s
        exp_samples: &HeartprobeServiceDead [{labels: '{alertname="HeartprobeServiceDead"}', value: 1}]
      - {expr: *firing, eval_time: 6m, exp_samples: *HeartprobeServiceDead}
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeServiceDead}
      - {expr: *firing, eval_time: 13m30s, exp_samples: *HeartprobeServiceDead}
      - {expr: *firing, eval_time: 15m30s}

  - name: HeartprobeTargetZombie
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x3 5x6 1x4 5x4 1x40'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-1", service="db"}', values: '3x3 4x6 1x4 4x4 1x40'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-1", service="web"}', values: '3x3 4x6 1x4 4x4 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m30s}
      - expr: *firing
        eval_time: 2m30s
        exp_samples: &HeartprobeTargetZombie [{labels: '{alertname="HeartprobeTargetZombie"}', value: 1}]
      - {expr: *firing, eval_time: 6m, exp_samples: *HeartprobeTargetZombie}
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeTargetZombie}
      - {expr: *firing, eval_time: 13m30s, exp_samples: *HeartprobeTargetZombie}
      - {expr: *firing, eval_time: 15m30s}

  - name: HeartprobeGroupDegraded
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '990x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '10x3 11x6 10x4 11x4 0x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m30s}
      - expr: *firing
        eval_time: 2m30s
        exp_samples: &HeartprobeGroupDegraded [{labels: '{alertname="HeartprobeGroupDegraded"}', value: 1}]
      - {expr: *firing, eval_time: 6m, exp_samples: *HeartprobeGroupDegraded}
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeGroupDegraded}
      - {expr: *firing, eval_time: 13m30s, exp_samples: *HeartprobeGroupDegraded}
      - {expr: *firing, eval_time: 15m30s}

  - name: HeartprobeGroupDown
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '9x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '2x3 3x6 2x4 3x4 0x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m30s}
      - expr: *firing
        eval_time: 2m30s
        exp_samples: &HeartprobeGroupDown [{labels: '{alertname="HeartprobeGroupDown"}', value: 1}]
      - {expr: *firing, eval_time: 6m, exp_samples: *HeartprobeGroupDown}
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeGroupDown}
      - {expr: *firing, eval_time: 13m30s, exp_samples: *HeartprobeGroupDown}
      - {expr: *firing, eval_time: 15m30s}

  - name: 'HeartprobeMassFailure: one alert for all groups behind a gateway, and none for their hosts'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x3 0x6 100x40'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '0x3 100x6 0x40'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '100x3 98x6 100x40'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '0x3 2x6 0x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '1x3 4x6 1x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x3 4x6 1x40'}
      - {series: 'heartprobe_mass_failure{instance="a", job="heartprobe", scope="gateway", name="192.0.2.1 (eth1)", group="web"}', values: '_x4 100x6 stale'}
      - {series: 'heartprobe_mass_failure{instance="a", job="heartprobe", scope="gateway", name="192.0.2.1 (eth1)", group="db"}', values: '_x4 2x6 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m30s}
      - expr: *firing
        eval_time: 2m30s
        exp_samples: &HeartprobeMassFailure [{labels: '{alertname="HeartprobeMassFailure"}', value: 1}]
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeMassFailure}
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeMassFailure}
      - {expr: *firing, eval_time: 12m}

  - name: 'HeartprobeMassFailure: another host of the group that dies meanwhile is reported'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '980x10 979x10'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '2x10 3x10'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x10 4x10'}
      - {series: 'heartprobe_mass_failure{instance="a", job="heartprobe", scope="gateway", name="192.0.2.1 (eth1)", group="web"}', values: '2x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeMassFailure}
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname="HeartprobeTargetDead"})
        eval_time: 7m
        exp_samples: *HeartprobeTargetDead

  - name: 'HeartprobeMassFailure: a group whose deaths are held'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '0x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '0x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="unknown"}', values: '40x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '6x100'}
      - {series: 'heartprobe_mass_failure{instance="a", job="heartprobe", scope="group", name="web", group="web"}', values: '40x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeMassFailure}

  - name: 'HeartprobeMassFailure: another host that dies while deaths are held is reported'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '39x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="unknown"}', values: '40x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x100'}
      - {series: 'heartprobe_mass_failure{instance="a", job="heartprobe", scope="gateway", name="192.0.2.1 (eth1)", group="web"}', values: '40x100'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{labels: '{alertname="HeartprobeMassFailure"}', value: 1}, {labels: '{alertname="HeartprobeTargetDead"}', value: 1}]

  - name: 'HeartprobeMassFailure: not if another monitor reaches the hosts'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '100x10'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="web", state="dead"}', values: '0x10'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="web", state="up"}', values: '100x10'}
      - {series: 'heartprobe_mass_failure{instance="a", job="heartprobe", scope="interface", name="eth1", group="web"}', values: '100x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}

  - name: HeartprobeFleetDown
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="a", state="up"}', values: '100x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="a", state="dead"}', values: '1x3 7x6 1x4 7x4 0x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="a", target="a-1"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="b", state="up"}', values: '100x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="b", state="dead"}', values: '1x3 7x6 1x4 7x4 0x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="b", target="b-1"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="c", state="up"}', values: '100x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="c", state="dead"}', values: '1x3 7x6 1x4 7x4 0x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="c", target="c-1"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="d", state="up"}', values: '100x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="d", state="dead"}', values: '1x3 7x6 1x4 7x4 0x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="d", target="d-1"}', values: '1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m30s}
      - expr: *firing
        eval_time: 2m30s
        exp_samples: &HeartprobeFleetDown [{labels: '{alertname="HeartprobeFleetDown"}', value: 1}]
      - {expr: *firing, eval_time: 6m, exp_samples: *HeartprobeFleetDown}
      - {expr: *firing, eval_time: 9m, exp_samples: *HeartprobeFleetDown}
      - {expr: *firing, eval_time: 13m30s, exp_samples: *HeartprobeFleetDown}
      - {expr: *firing, eval_time: 15m30s}

  - name: HeartprobeTargetCritical
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '3x18 1 3x30 1x10 3x10 1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m30s}
      - {expr: *firing, eval_time: 19m}
      - expr: *firing
        eval_time: 21m
        exp_samples: &HeartprobeTargetCritical [{labels: '{alertname="HeartprobeTargetCritical"}', value: 1}]
      - {expr: *firing, eval_time: 28m, exp_samples: *HeartprobeTargetCritical}
      - {expr: *firing, eval_time: 33m, exp_samples: *HeartprobeTargetCritical}
      - {expr: *firing, eval_time: 38m, exp_samples: *HeartprobeTargetCritical}
      - {expr: *firing, eval_time: 52m}

  - name: HeartprobeTargetOverloaded
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '2x18 1 2x30 1x10 2x10 1x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m30s}
      - {expr: *firing, eval_time: 19m}
      - expr: *firing
        eval_time: 21m
        exp_samples: &HeartprobeTargetOverloaded [{labels: '{alertname="HeartprobeTargetOverloaded"}', value: 1}]
      - {expr: *firing, eval_time: 28m, exp_samples: *HeartprobeTargetOverloaded}
      - {expr: *firing, eval_time: 33m, exp_samples: *HeartprobeTargetOverloaded}
      - {expr: *firing, eval_time: 38m, exp_samples: *HeartprobeTargetOverloaded}
      - {expr: *firing, eval_time: 52m}

  - name: HeartprobeTargetFlapping
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_flapping{instance="a", job="heartprobe", group="web", target="web-1"}', values: '_x10 1x40 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m}
      - expr: *firing
        eval_time: 6m
        exp_samples: &HeartprobeTargetFlapping [{labels: '{alertname="HeartprobeTargetFlapping"}', value: 1}]
      - {expr: *firing, eval_time: 29m, exp_samples: *HeartprobeTargetFlapping}
      - {expr: *firing, eval_time: 32m}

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

  - name: HeartprobeTargetDisputed
    interval: 1m
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x100'}
      - {series: 'heartprobe_target_disputed{instance="a", job="heartprobe", group="web", target="web-1"}', values: '_x10 1x2 stale _ 1x20 stale _x4 1x10 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m}
      - {expr: *firing, eval_time: 22m}
      - {expr: *firing, eval_time: 24m}
      - expr: *firing
        eval_time: 26m
        exp_samples: &HeartprobeTargetDisputed [{labels: '{alertname="HeartprobeTargetDisputed"}', value: 1}]
      - {expr: *firing, eval_time: 38m, exp_samples: *HeartprobeTargetDisputed}
      - {expr: *firing, eval_time: 45m, exp_samples: *HeartprobeTargetDisputed}
      - {expr: *firing, eval_time: 60m, exp_samples: *HeartprobeTargetDisputed}
      - {expr: *firing, eval_time: 70m}

  - name: HeartprobeGroupImpaired
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '90x200'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="overloaded"}', values: '10x5 11x18 10 11x30 10x10 11x10 0x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - {expr: *firing, eval_time: 12m}
      - {expr: *firing, eval_time: 22m}
      - expr: *firing
        eval_time: 24m
        exp_samples: &HeartprobeGroupImpaired [{labels: '{alertname="HeartprobeGroupImpaired"}', value: 1}]
      - {expr: *firing, eval_time: 31m, exp_samples: *HeartprobeGroupImpaired}
      - {expr: *firing, eval_time: 36m, exp_samples: *HeartprobeGroupImpaired}
      - {expr: *firing, eval_time: 50m, exp_samples: *HeartprobeGroupImpaired}
      - {expr: *firing, eval_time: 56m}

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

  - name: HeartprobeMonitorsDisagree
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x200'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '0x200'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="web", state="up"}', values: '100x200'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="web", state="dead"}', values: '0x5 3x18 0 3x30 0x10 3x10 0x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m}
      - {expr: *firing, eval_time: 22m}
      - expr: *firing
        eval_time: 24m
        exp_samples: &HeartprobeMonitorsDisagree [{labels: '{alertname="HeartprobeMonitorsDisagree"}', value: 1}]
      - {expr: *firing, eval_time: 31m, exp_samples: *HeartprobeMonitorsDisagree}
      - {expr: *firing, eval_time: 36m, exp_samples: *HeartprobeMonitorsDisagree}
      - {expr: *firing, eval_time: 50m, exp_samples: *HeartprobeMonitorsDisagree}
      - {expr: *firing, eval_time: 56m}

  # A larger outage that comes and goes does not hide a smaller one that lasts
  - name: 'HeartprobeServiceDead: another service of the host is in a crash loop'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '9x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="zombie"}', values: '1x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '5x100'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="db", target="db-1", service="postgres"}', values: '4x100'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="db", target="db-1", service="backup"}', values: '1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: *HeartprobeServiceDead}

  - name: 'HeartprobeTargetZombie: two services fail in turn'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '9x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="zombie"}', values: '1x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '5x100'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="db", target="db-1", service="postgres"}', values: '4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="db", target="db-1", service="backup"}', values: '1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: *HeartprobeTargetZombie}

  - name: 'HeartprobeTargetZombie: a host restarts again and again, and its service never starts'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '9x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: *HeartprobeTargetZombie}

  - name: 'HeartprobeTargetDead: a third host of the group dies and recovers all the time'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5 6 5'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3 2 3'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-2"}', values: '4x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-3"}', values: '1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeTargetDead"}', value: 2}]}

  - name: 'HeartprobeTargetDead: a host of a fourth group dies and recovers all the time'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="a", state="up"}', values: '4x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="a", state="dead"}', values: '1x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="a", target="host"}', values: '4x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="b", state="up"}', values: '4x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="b", state="dead"}', values: '1x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="b", target="host"}', values: '4x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="c", state="up"}', values: '4x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="c", state="dead"}', values: '1x100'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="c", target="host"}', values: '4x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="d", state="up"}', values: '5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4 5 4'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="d", state="dead"}', values: '0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="d", target="host"}', values: '1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4 1 4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeTargetDead"}', value: 3}]}

  - name: 'HeartprobeGroupDegraded: now less and now more than a quarter of the group is down'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74 76 74'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26 24 26'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x100'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: *HeartprobeGroupDegraded}

  - name: 'HeartprobeGroupDown: a fourth group is down now and then'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="a", state="up"}', values: '40x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="a", state="dead"}', values: '20x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="b", state="up"}', values: '40x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="b", state="dead"}', values: '20x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="c", state="up"}', values: '40x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="c", state="dead"}', values: '20x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="d", state="up"}', values: '60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40 60 40'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="d", state="dead"}', values: '0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20 0 20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HeartprobeGroupDown"}', value: 3}]}

  - name: 'HeartprobeGroupDown: some hosts of a large outage die, and recover, a little earlier or later than others'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x100'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10 92 0x19 94 100x50'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '0x10 8 100x19 6 0x50'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="first"}', values: '1x10 4x20 1x50'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="last"}', values: '1x10 1 4x20 1x50'}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="Watchdog"}[30m]))
        eval_time: 30m
        exp_samples: *HeartprobeGroupDown

  # One outage, one alert
  - name: 'HeartprobeTargetDead: two monitors hold a host dead'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
      - {series: 'heartprobe_target_state{instance="b", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeTargetDead}

  - name: 'HeartprobeTargetDead: one for a dead switch, none for the hosts and services behind it'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="core", target="switch-3"}', values: '1x3 4x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x3 3 6x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-2"}', values: '1x3 3 6x40'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-1", service="shop"}', values: '1x3 3 6x40'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-2", service="shop"}', values: '1x3 3 6x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeTargetDead}
      - {expr: *firing, eval_time: 20m, exp_samples: *HeartprobeTargetDead}

  - name: 'HeartprobeTargetDead: not if it answers another monitor'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x20'}
      - {series: 'heartprobe_target_state{instance="b", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}

  - name: 'HeartprobeTargetDead: not by the word of a monitor that is not fit'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '0x20'}
      - {series: 'heartprobe_monitor_unfit{instance="b", job="heartprobe", reason="receive-overflow"}', values: '1x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '6x20'}
      - {series: 'heartprobe_target_state{instance="b", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 30s}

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

  - name: 'HeartprobeGroupDown: once, also if a monitor of the cluster is cut off from the others'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_monitor_fit{instance="c", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_cluster_quorum{instance="a", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_cluster_quorum{instance="b", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_cluster_quorum{instance="c", job="heartprobe"}', values: '0x20'}
      - {series: 'heartprobe_cluster_peer_age_seconds{instance="a", job="heartprobe", peer="mon-c"}', values: '3+30x20'}
      - {series: 'heartprobe_cluster_peer_age_seconds{instance="c", job="heartprobe", peer="mon-a"}', values: '3+30x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '100x20'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="web", state="dead"}', values: '100x20'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="web", state="dead"}', values: '0x20'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="web", state="unknown"}', values: '100x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
      - {series: 'heartprobe_target_state{instance="b", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
      - {series: 'heartprobe_target_state{instance="c", job="heartprobe", group="web", target="web-1"}', values: '6x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HeartprobeGroupDown"}', value: 1}
          - {labels: '{alertname="HeartprobeMonitorNoQuorum"}', value: 1}

  - name: 'HeartprobeTargetDead: its services are not told'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-1", service="db"}', values: '4x20'}
      - {series: 'heartprobe_service_state{instance="a", job="heartprobe", group="web", target="web-1", service="web"}', values: '4x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeTargetDead}

  - name: 'HeartprobeTargetCritical: a host that few monitors of a cluster reach'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '3x60'}
      - {series: 'heartprobe_target_disputed{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x60'}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: *HeartprobeTargetCritical}

  - name: 'HeartprobeGroupDown: its hosts are not told'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '1000x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-2"}', values: '4x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-3"}', values: '4x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeGroupDown}

  - name: 'HeartprobeGroupDown: hosts that die together do not flap'
    interval: 1m
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '950x600'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '0x99 1000x600'}
      - {series: 'heartprobe_state_changes_total{instance="a", job="heartprobe", group="web", state="dead"}', values: '0x99 1000x600'}
    promql_expr_test:
      - {expr: *firing, eval_time: 99m}
      - {expr: *firing, eval_time: 110m, exp_samples: *HeartprobeGroupDown}

  - name: 'HeartprobeGroupDown: a host that stays down is told while the alert of its group still fires'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '0x9 99x40'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '100x9 1x40'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x50'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-2"}', values: '4x9 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m30s, exp_samples: *HeartprobeGroupDown}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HeartprobeGroupDown"}', value: 1}
          - {labels: '{alertname="HeartprobeTargetDead"}', value: 1}
      - {expr: *firing, eval_time: 12m, exp_samples: *HeartprobeTargetDead}

  - name: 'HeartprobeFleetDown: its groups are not told'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="a", state="dead"}', values: '50x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="a", target="a-1"}', values: '4x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="b", state="dead"}', values: '50x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="b", target="b-1"}', values: '4x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="c", state="dead"}', values: '50x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="c", target="c-1"}', values: '4x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="d", state="dead"}', values: '50x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="d", target="d-1"}', values: '4x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeFleetDown}

  - name: 'HeartprobeTargetOverloaded: the ten worst of a group'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '100x10000'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-2"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-3"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-4"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-5"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-6"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-7"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-8"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-9"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-10"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-11"}', values: '2x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-12"}', values: '2x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: &HeartprobeTargetOverloaded10 [{labels: '{alertname="HeartprobeTargetOverloaded"}', value: 10}]

  # Monitors that share a fleet: each observes its part, and counts the whole of it
  - name: 'HeartprobeGroupDown: four monitors, one of which observes none of the dead hosts'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_cluster_quorum{instance="a", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '6x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_share_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '5x60'}
      - {series: 'heartprobe_share_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_cluster_quorum{instance="b", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="up"}', values: '6x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_share_targets{instance="b", job="heartprobe", group="db", state="up"}', values: '4x60'}
      - {series: 'heartprobe_share_targets{instance="b", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_target_state{instance="b", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="c", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_cluster_quorum{instance="c", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="up"}', values: '6x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_share_targets{instance="c", job="heartprobe", group="db", state="up"}', values: '4x60'}
      - {series: 'heartprobe_share_targets{instance="c", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_target_state{instance="c", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="d", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_cluster_quorum{instance="d", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="d", job="heartprobe", group="db", state="up"}', values: '6x60'}
      - {series: 'heartprobe_targets{instance="d", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_share_targets{instance="d", job="heartprobe", group="db", state="up"}', values: '5x60'}
      - {series: 'heartprobe_share_targets{instance="d", job="heartprobe", group="db", state="dead"}', values: '0x60'}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: *HeartprobeGroupDown}
      - expr: group:heartprobe_outage:down / group:heartprobe_targets:max
        eval_time: 20m
        exp_samples: [{labels: '{group="db"}', value: 0.4}]

  - name: 'HeartprobeTargetDead: four monitors, one of which does not observe the host'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '9x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '1x60'}
      - {series: 'heartprobe_share_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '7x60'}
      - {series: 'heartprobe_share_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '1x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="up"}', values: '9x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="dead"}', values: '1x60'}
      - {series: 'heartprobe_share_targets{instance="b", job="heartprobe", group="db", state="up"}', values: '7x60'}
      - {series: 'heartprobe_share_targets{instance="b", job="heartprobe", group="db", state="dead"}', values: '1x60'}
      - {series: 'heartprobe_target_state{instance="b", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="c", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="up"}', values: '9x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="dead"}', values: '1x60'}
      - {series: 'heartprobe_share_targets{instance="c", job="heartprobe", group="db", state="up"}', values: '7x60'}
      - {series: 'heartprobe_share_targets{instance="c", job="heartprobe", group="db", state="dead"}', values: '1x60'}
      - {series: 'heartprobe_target_state{instance="c", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="d", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="d", job="heartprobe", group="db", state="up"}', values: '9x60'}
      - {series: 'heartprobe_targets{instance="d", job="heartprobe", group="db", state="dead"}', values: '1x60'}
      - {series: 'heartprobe_share_targets{instance="d", job="heartprobe", group="db", state="up"}', values: '8x60'}
      - {series: 'heartprobe_share_targets{instance="d", job="heartprobe", group="db", state="dead"}', values: '0x60'}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: *HeartprobeTargetDead}

  - name: 'HeartprobeMassFailure: four monitors, one of which observes no host behind the gateway'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '40x60'}
      - {series: 'heartprobe_share_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_share_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '30x60'}
      - {series: 'heartprobe_mass_failure{instance="a", job="heartprobe", scope="gateway", name="192.0.2.1 (eth1)", group="db"}', values: '30x60'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="dead"}', values: '40x60'}
      - {series: 'heartprobe_share_targets{instance="b", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_share_targets{instance="b", job="heartprobe", group="db", state="dead"}', values: '30x60'}
      - {series: 'heartprobe_mass_failure{instance="b", job="heartprobe", scope="gateway", name="192.0.2.1 (eth1)", group="db"}', values: '30x60'}
      - {series: 'heartprobe_monitor_fit{instance="c", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="dead"}', values: '40x60'}
      - {series: 'heartprobe_share_targets{instance="c", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_share_targets{instance="c", job="heartprobe", group="db", state="dead"}', values: '30x60'}
      - {series: 'heartprobe_mass_failure{instance="c", job="heartprobe", scope="gateway", name="192.0.2.1 (eth1)", group="db"}', values: '30x60'}
      - {series: 'heartprobe_monitor_fit{instance="d", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="d", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_targets{instance="d", job="heartprobe", group="db", state="dead"}', values: '40x60'}
      - {series: 'heartprobe_share_targets{instance="d", job="heartprobe", group="db", state="up"}', values: '0x60'}
      - {series: 'heartprobe_share_targets{instance="d", job="heartprobe", group="db", state="dead"}', values: '0x60'}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: *HeartprobeMassFailure}

  - name: 'HeartprobeGroupDown: three monitors that all observe all hosts'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="up"}', values: '6x60'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="b", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="up"}', values: '6x60'}
      - {series: 'heartprobe_targets{instance="b", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_target_state{instance="b", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
      - {series: 'heartprobe_monitor_fit{instance="c", job="heartprobe"}', values: '1x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="up"}', values: '6x60'}
      - {series: 'heartprobe_targets{instance="c", job="heartprobe", group="db", state="dead"}', values: '4x60'}
      - {series: 'heartprobe_target_state{instance="c", job="heartprobe", group="db", target="db-1"}', values: '4x60'}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: *HeartprobeGroupDown}

  # metrics.detail
  - name: 'HeartprobeTargetDead: exceptions'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '199999x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '1x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeTargetDead}

  - name: 'HeartprobeGroupDegraded: groups'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '199999x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '1x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: *HeartprobeGroupDegraded}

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

  - name: 'HeartprobeMonitorBehindSchedule: its word still counts'
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '0x20'}
      - {series: 'heartprobe_monitor_unfit{instance="a", job="heartprobe", reason="behind-schedule"}', values: '1x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="web", target="web-1"}', values: '4x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HeartprobeMonitorBehindSchedule"}', value: 1}
          - {labels: '{alertname="HeartprobeTargetDead"}', value: 1}

  # What people read
  - name: descriptions
    interval: 30s
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="up"}', values: '600x20'}
      - {series: 'heartprobe_targets{instance="a", job="heartprobe", group="web", state="dead"}', values: '400x20'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1", dc="ams"}', values: '4x20'}
    alert_rule_test:
      - alertname: HeartprobeGroupDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, group: web}
            exp_annotations:
              summary: A quarter of a group or more is down.
              description: 40% of the hosts of group web are dead or zombies, or were within the last 5 minutes.
              runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobegroupdown
      - alertname: HeartprobeTargetDead
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, group: db, target: db-1, dc: ams}
            exp_annotations:
              summary: A host is dead.
              description: db-1 of group db does not answer.
              runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#heartprobetargetdead
      - alertname: Watchdog
        eval_time: 0s
        exp_alerts:
          - exp_labels: {severity: none}
            exp_annotations:
              summary: Alerts are delivered.
              description: This alert always fires, and shows that alerts are delivered.
              runbook_url: file:///usr/share/doc/heartprobe/docs/runbooks.md#watchdog
