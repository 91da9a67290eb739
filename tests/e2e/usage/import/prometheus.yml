global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [rules/*.yml]

scrape_configs:
  - job_name: prometheus
    static_configs:
      - targets: ['localhost:9090']

  - job_name: node
    static_configs:
      - targets: ['web-1.example.org:9100', '192.0.2.20:9100', '192.0.2.20:9256']
        labels: {env: production, service: web}
    file_sd_configs:
      - files: [targets/*.json]
        refresh_interval: 1m
    relabel_configs:
      - source_labels: [__address__]
        regex: 'web-(\d+)\..*'
        target_label: instance
        replacement: web$1

  - job_name: process
    static_configs:
      - targets: ['web-1.example.org:9256']

  - job_name: mail
    dns_sd_configs:
      - names: [_node._tcp.example.org]

  - job_name: pods
    kubernetes_sd_configs: [{role: pod}]

  - job_name: website
    metrics_path: /probe
    params: {module: [http_2xx]}
    static_configs:
      - targets: ['https://www.example.org', 'https://www.example.org/shop', 'example.org:8080/healthz']
    relabel_configs: &blackbox
      - source_labels: [__address__]
        target_label: __param_target
      - source_labels: [__param_target]
        target_label: instance
      - target_label: __address__
        replacement: 127.0.0.1:9115

  - job_name: routers
    metrics_path: /probe
    params: {module: [icmp]}
    static_configs:
      - targets: [192.0.2.1, gate.example.org]
        labels: {site: ams}
    file_sd_configs:
      - files: [targets/*.json]
    relabel_configs: *blackbox

  - job_name: by_label
    metrics_path: /probe
    static_configs:
      - targets: [192.0.2.3]
        labels: {module: icmp_large}
      - targets: ['https://example.org']
        labels: {module: http_2xx}
    file_sd_configs:
      - files: [targets/*.json]
    relabel_configs:
      - {source_labels: [module], target_label: __param_module}
      - {regex: module, action: labeldrop}
      - {source_labels: [__address__], target_label: __param_target}
      - {source_labels: [name], target_label: instance}
      - {target_label: __address__, replacement: 'blackbox:9115'}

  - job_name: by_parameter
    metrics_path: /probe
    static_configs:
      - targets: [192.0.2.4]
        labels: {__param_module: icmp}
      - targets: ['https://example.org']
        labels: {__param_module: http_2xx}
    file_sd_configs:
      - files: [targets/*.json]
    relabel_configs: *blackbox

  - job_name: ssh
    metrics_path: /probe
    params: {module: [tcp_connect]}
    static_configs:
      - targets: ['gate.example.org:22', 'gate.example.org:2222', gate.example.org]
    relabel_configs: *blackbox

  - job_name: forms
    metrics_path: /probe
    params: {module: [http_post_2xx]}
    static_configs:
      - targets: ['https://www.example.org/form']
    relabel_configs: *blackbox
