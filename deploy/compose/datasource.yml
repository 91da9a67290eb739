apiVersion: 1
datasources:
  - name: heartprobe
    uid: heartprobe           # what the alert rules ask
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
    jsonData: {httpMethod: POST, timeInterval: 15s}
