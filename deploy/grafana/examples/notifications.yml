# Contact points and a notification policy for the shipped alert rules. Replace the three URLs, then copy this file to ../alerting/.
# A provisioned policy REPLACES the whole policy tree of the organisation: if you have one, add these routes to it instead.
apiVersion: 1
contactPoints:
  - orgId: 1
    name: pager
    receivers:
      - uid: heartprobe-pager
        type: webhook
        settings:
          url: "http://127.0.0.1:9080/pager"
          # The default title joins all labels, and Discord refuses more than 256 characters.
          title: '[{{ .Status | toUpper }}] {{ or .CommonAnnotations.summary .CommonLabels.alertname | printf "%.200s" }}'
  - orgId: 1
    name: tickets
    receivers:
      - uid: heartprobe-tickets
        type: webhook
        settings:
          url: "http://127.0.0.1:9080/tickets"
          title: '[{{ .Status | toUpper }}] {{ or .CommonAnnotations.summary .CommonLabels.alertname | printf "%.200s" }}'
  - orgId: 1
    name: dead-mans-switch
    receivers: [{uid: heartprobe-alive, type: webhook, settings: {url: "http://127.0.0.1:9080/alive"}, disableResolveMessage: true}]
muteTimes:
  - orgId: 1
    name: always
    time_intervals: [{times: [{start_time: "00:00", end_time: "24:00"}]}]
policies:
  - orgId: 1
    receiver: tickets
    group_by: [alertname, scope, group, incident_wave, id, cluster_identity]
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 12h
    routes:
      # Fires while all works. Its receiver must raise an alarm when it stops
      - {object_matchers: [[alertname, "=", Watchdog], [watchdog, "=", heartprobe]], receiver: dead-mans-switch, repeat_interval: 1m}
      - {object_matchers: [[severity, "=", critical]], receiver: pager}
      - {object_matchers: [[severity, "=", info]], receiver: tickets, mute_time_intervals: [always]}
