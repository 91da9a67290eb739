# Sends all pages and tickets to the URL in Grafana's environment variable HEARTPROBE_WEBHOOK_URL.
# It REPLACES the whole notification policy. notifications.yml has separate receivers instead.
apiVersion: 1
contactPoints:
  - orgId: 1
    name: heartprobe
    receivers:
      - uid: heartprobe-webhook
        type: webhook
        settings:
          url: $HEARTPROBE_WEBHOOK_URL
          # The default title joins all labels, and Discord refuses more than 256 characters.
          title: '[{{ .Status | toUpper }}] {{ or .CommonAnnotations.summary .CommonLabels.alertname | printf "%.200s" }}'
muteTimes:
  - orgId: 1
    name: always
    time_intervals: [{times: [{start_time: "00:00", end_time: "24:00"}]}]
policies:
  - orgId: 1
    receiver: heartprobe
    group_by: [alertname, scope, group, incident_wave, id, cluster_identity]
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 12h
    routes:
      # none: Watchdog, which fires while all is well
      - {object_matchers: [[severity, "=~", "info|none"]], receiver: heartprobe, mute_time_intervals: [always]}
