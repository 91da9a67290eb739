defaults: {probe: icmp, timeout: 4s, late_after: 4s}
groups:
  - name: prometheus
    targets:
      - localhost
  - name: node
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json'], refresh_interval: 1m}
    relabel_configs:
      - {source_labels: [__address__], regex: 'web-(\d+)\..*', replacement: 'web$1', target_label: target}
    targets:
      - {name: web1, address: web-1.example.org, labels: {env: production, exported_service: web}}
      - {address: 192.0.2.20, labels: {env: production, exported_service: web}}
  # process: not imported: hosts that groups above have
  - name: mail
    dns_sd_configs:
      - {names: [_node._tcp.example.org]}
  # pods: not imported: kubernetes_sd_configs: write its targets to a file for file_sd_configs
  # website: not imported: targets that an exporter probes
  # routers: not imported: targets that an exporter probes
  # by_label: not imported: targets that an exporter probes
  # by_parameter: not imported: targets that an exporter probes
  # ssh: not imported: targets that an exporter probes
  # forms: not imported: targets that an exporter probes
