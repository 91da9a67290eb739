# promtool test rules heartprobe.hours.test.yml
#
# The alerts that compare hours or days, evaluated less often to save time; like heartprobe.rules.test.yml.
rule_files: [heartprobe.rules.yml, heartprobe.trends.yml]
evaluation_interval: 5m
group_eval_order: [heartprobe-outages, heartprobe-troubles, heartprobe-hours, heartprobe-monitors]
tests:
  - name: HeartprobeTargetLoss
    interval: 1m
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_up{instance="a", job="heartprobe", group="web", target="web-1"}', values: '1x600'}
      - {series: 'heartprobe_target_pings_total{instance="a", job="heartprobe", group="web", target="web-1"}', values: '0+100x600'}
      - {series: 'heartprobe_target_pongs_total{instance="a", job="heartprobe", group="web", target="web-1"}', values: '0+96x120 11610+90x179 27820+100x35 31320x3 31420+100x300'}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing", alertname!="Watchdog"})', eval_time: 130m}
      - {expr: *firing, eval_time: 155m}
      - expr: *firing
        eval_time: 165m
        exp_samples: &HeartprobeTargetLoss [{labels: '{alertname="HeartprobeTargetLoss"}', value: 1}]
      - {expr: *firing, eval_time: 330m, exp_samples: *HeartprobeTargetLoss}
      - {expr: *firing, eval_time: 337m, exp_samples: *HeartprobeTargetLoss}
      - {expr: *firing, eval_time: 345m, exp_samples: *HeartprobeTargetLoss}
      - {expr: *firing, eval_time: 395m, exp_samples: *HeartprobeTargetLoss}
      - {expr: *firing, eval_time: 420m}

  - name: HeartprobeGroupLoss
    interval: 1m
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_group_pings_missed_total{instance="a", job="heartprobe", group="web"}', values: '0+400x120 48600+1000x179 227600x400'}
      - {series: 'heartprobe_rtt_seconds_count{instance="a", job="heartprobe", group="web"}', values: '0+9600x120 1161000+9000x179 2782000+10000x400'}
      # Its hosts have series of their own.
      - {series: 'heartprobe_group_pings_missed_total{instance="a", job="heartprobe", group="db"}', values: '0+50x700'}
      - {series: 'heartprobe_rtt_seconds_count{instance="a", job="heartprobe", group="db"}', values: '0+50x700'}
      - {series: 'heartprobe_target_state{instance="a", job="heartprobe", group="db", target="db-1"}', values: '1x700'}
    promql_expr_test:
      - {expr: *firing, eval_time: 130m}
      - {expr: *firing, eval_time: 155m}
      - expr: *firing
        eval_time: 180m
        exp_samples: &HeartprobeGroupLoss [{labels: '{alertname="HeartprobeGroupLoss"}', value: 1}]
      - {expr: *firing, eval_time: 325m, exp_samples: *HeartprobeGroupLoss}
      - {expr: *firing, eval_time: 385m}

  - name: HeartprobeTargetSlow
    interval: 5m
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_target_rtt_seconds{instance="a", job="heartprobe", group="web", target="web-1"}', values: '0.001x287 0.003x12 0.004x24 0.001x2 0.004x12 0.001x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 24h30m}
      - {expr: *firing, eval_time: 25h}
      - expr: *firing
        eval_time: 26h
        exp_samples: &HeartprobeTargetSlow [{labels: '{alertname="HeartprobeTargetSlow"}', value: 1}]
      - {expr: *firing, eval_time: 27h25m, exp_samples: *HeartprobeTargetSlow}
      - {expr: *firing, eval_time: 28h, exp_samples: *HeartprobeTargetSlow}
      - {expr: *firing, eval_time: 29h30m}

  - name: HeartprobeGroupSlow
    interval: 5m
    input_series:
      - {series: 'heartprobe_monitor_fit{instance="a", job="heartprobe"}', values: '1x10000'}
      - {series: 'heartprobe_rtt_seconds_bucket{instance="a", job="heartprobe", group="web", le="0.001"}', values: '0+100x288 28800x36 28900+100x2 29100x8 29200+100x100'}
      - {series: 'heartprobe_rtt_seconds_bucket{instance="a", job="heartprobe", group="web", le="0.002"}', values: '0+100x301 30100x23 30200+100x2 30400x8 30500+100x100'}
      - {series: 'heartprobe_rtt_seconds_bucket{instance="a", job="heartprobe", group="web", le="0.005"}', values: '0+100x301 30100x23 30200+100x2 30400x8 30500+100x100'}
      - {series: 'heartprobe_rtt_seconds_bucket{instance="a", job="heartprobe", group="web", le="0.01"}', values: '0+100x500'}
      - {series: 'heartprobe_rtt_seconds_bucket{instance="a", job="heartprobe", group="web", le="+Inf"}', values: '0+100x500'}
    promql_expr_test:
      - {expr: *firing, eval_time: 24h40m}
      - {expr: *firing, eval_time: 25h05m}
      - expr: *firing
        eval_time: 26h
        exp_samples: &HeartprobeGroupSlow [{labels: '{alertname="HeartprobeGroupSlow"}', value: 1}]
      - {expr: *firing, eval_time: 27h30m, exp_samples: *HeartprobeGroupSlow}
      - {expr: *firing, eval_time: 28h, exp_samples: *HeartprobeGroupSlow}
      - {expr: *firing, eval_time: 29h}
