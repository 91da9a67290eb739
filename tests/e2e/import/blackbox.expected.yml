defaults: {probe: icmp, timeout: 4s, late_after: 4s}
groups:
  # prometheus: not imported: targets that are not pinged
  # node: not imported: targets that are not pinged
  # process: not imported: targets that are not pinged
  # mail: not imported: targets that are not pinged
  # pods: not imported: targets that are not pinged
  # website: not imported: targets that are not pinged
  - name: routers
    # not imported: timeout: 5s: at most 4s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    targets:
      - {address: 192.0.2.1, labels: {site: ams}}
      - {address: gate.example.org, labels: {site: ams}}
  - name: by_label
    # not imported: targets that are not pinged
    # not imported: payload_size: 1400
    # not imported: timeout: 9s500ms: at most 4s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [module], target_label: __param_module}
      - {regex: module, action: labeldrop}
      - {source_labels: [name], target_label: target}
      - {source_labels: [__param_module], regex: 'icmp|icmp_large', action: keep}
    targets:
      - 192.0.2.3
  - name: by_parameter
    # not imported: targets that are not pinged
    # not imported: payload_size: 1400
    # not imported: timeout: 9s500ms: at most 4s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [__param_module], regex: 'icmp|icmp_large', action: keep}
    targets:
      - 192.0.2.4
