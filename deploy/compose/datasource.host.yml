apiVersion: 1
datasources:
  - name: heartprobe
    uid: heartprobe           # what the alert rules ask
    type: prometheus
    access: proxy
    url: http://127.0.0.1:9090
    isDefault: true
    jsonData: {httpMethod: POST, timeInterval: 15s}
  # It answers only with the profile archive.
  - name: heartprobe-archive
    type: postgres
    url: 127.0.0.1:5432
    user: heartprobe_reader
    jsonData: {database: heartprobe, sslmode: disable, postgresVersion: 1500}
    secureJsonData:
      password: $HEARTPROBE_READER_PASSWORD
