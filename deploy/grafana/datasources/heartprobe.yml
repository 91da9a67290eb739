apiVersion: 1
datasources:
  - name: heartprobe
    # What the alert rules ask. With a Prometheus that Grafana knows already: give that one this uid, and remove this file
    uid: heartprobe
    type: prometheus
    access: proxy
    # The Prometheus of docs/getting-started.md has port 19090
    url: http://localhost:9090
    jsonData:
      httpMethod: POST
      timeInterval: 15s       # how often Prometheus scrapes
