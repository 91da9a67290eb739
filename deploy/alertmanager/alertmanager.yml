# An example for Alertmanager 0.22 or later: one outage, one notification. docs/reference/alerting.md explains how to use it.
# Replace the webhooks with your own receivers; the rest can stay as it is.
route:
  receiver: tickets
  group_by: [alertname, scope, group, incident_wave, id, cluster_identity]     # a notification for each incident
  group_wait: 5s              # the monitor already waits for hosts that die together
  group_interval: 1m
  repeat_interval: 12h
  routes:
    - matchers: [severity="critical"]
      receiver: pager
    # Fires while all works. Its receiver must raise an alarm when it stops
    - matchers: [alertname="Watchdog", watchdog="heartprobe"]
      receiver: dead-mans-switch
      repeat_interval: 1m
    # none: the Watchdog of kube-prometheus, which fires even when no monitor works
    - matchers: [severity=~"info|none"]
      receiver: nobody

inhibit_rules:
  - source_matchers: [alertname="HeartprobeGroupSlow"]
    target_matchers: [alertname="HeartprobeTargetSlow"]
    equal: [group]

receivers:
  - name: pager
    webhook_configs: [{url: "http://127.0.0.1:9080/pager"}]
  - name: tickets
    webhook_configs: [{url: "http://127.0.0.1:9080/tickets"}]
  - name: dead-mans-switch
    webhook_configs: [{url: "http://127.0.0.1:9080/alive", send_resolved: false}]
  - name: nobody
