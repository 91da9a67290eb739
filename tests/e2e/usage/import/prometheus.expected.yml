# Warn when hosts stay this much slower than usual.
incidents: {slow_rise: 20ms}
# With incident_after, a single host has time to come back. Half of a rack, site or group pages at once.
defaults: {timeout: 4s, late_after: 4s, incident_after: 5m, shared_incident_after: 5m}
groups:
  - name: prometheus
    probe: icmp
    targets:
      - localhost
  - name: node
    probe: icmp
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json'], refresh_interval: 1m}
    relabel_configs:
      - {source_labels: [__address__], regex: 'web-(\d+)\..*', replacement: 'web$1', target_label: target}
    targets:
      - {name: web1, address: web-1.example.org, labels: {env: production, exported_service: web}}
      - {address: 192.0.2.20, labels: {env: production, exported_service: web}}
  # process: not imported: hosts that groups above have
  - name: mail
    probe: icmp
    dns_sd_configs:
      - {names: [_node._tcp.example.org]}
  # pods: not imported: kubernetes_sd_configs: write its targets to a file for file_sd_configs
  # website: not imported: https://www.example.org: an exporter probes it
  # website: not imported: https://www.example.org/shop: an exporter probes it
  # website: not imported: example.org:8080/healthz: an exporter probes it
  # routers: not imported: 192.0.2.1: an exporter probes it
  # routers: not imported: gate.example.org: an exporter probes it
  # routers: not imported: file_sd_configs targets/*.json: an exporter probes its targets
  # by_label: not imported: 192.0.2.3: an exporter probes it
  # by_label: not imported: https://example.org: an exporter probes it
  # by_label: not imported: file_sd_configs targets/*.json: an exporter probes its targets
  # by_parameter: not imported: 192.0.2.4: an exporter probes it
  # by_parameter: not imported: https://example.org: an exporter probes it
  # by_parameter: not imported: file_sd_configs targets/*.json: an exporter probes its targets
  # ssh: not imported: gate.example.org:22: an exporter probes it
  # ssh: not imported: gate.example.org:2222: an exporter probes it
  # ssh: not imported: gate.example.org: an exporter probes it
  # forms: not imported: https://www.example.org/form: an exporter probes it
