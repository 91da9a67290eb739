apiVersion: 1
providers:
  - name: heartprobe
    folder: Heartprobe
    type: file
    options:
      # A folder of its own: a provider loads every dashboard below its path
      path: /etc/grafana/provisioning/dashboards/heartprobe
