topology: [site]
# Warn when hosts stay this much slower than usual.
incidents: {slow_rise: 20ms}
# With incident_after, a single host has time to come back. Half of a rack, site or group pages at once.
defaults: {timeout: 4s, late_after: 4s, incident_after: 5m, shared_incident_after: 5m}
groups:
  # prometheus: not imported: localhost:9090: blackbox_exporter does not probe it
  # node: not imported: web-1.example.org:9100: blackbox_exporter does not probe it
  # node: not imported: 192.0.2.20:9100: blackbox_exporter does not probe it
  # node: not imported: 192.0.2.20:9256: blackbox_exporter does not probe it
  # node: not imported: file_sd_configs targets/*.json: no icmp, tcp, http or dns module that can be imported
  # process: not imported: web-1.example.org:9256: blackbox_exporter does not probe it
  # mail: not imported: dns_sd_configs _node._tcp.example.org: no icmp, tcp, http or dns module that can be imported
  # pods: not imported: kubernetes_sd_configs: no icmp, tcp, http or dns module that can be imported
  - name: website
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    # To probe from several places, run a monitor in each as a cluster (guides/cluster.md), or turn on the mesh (guides/delay.md).
    probe: http
    http: {valid_status_codes: [2xx], follow_redirects: true}
    interval: 15s
    timeout: 5s
    late_after: 5s
    targets:
      - 'https://www.example.org'
      - 'https://www.example.org/shop'
      - {name: 'example.org:8080/healthz', address: 'http://example.org:8080/healthz'}
  - name: routers
    # not imported: timeout: 5s: at most 4s
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: icmp
    interval: 15s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    targets:
      - {address: 192.0.2.1, labels: {site: ams}}
      - {address: gate.example.org, labels: {site: ams}}
  - name: by_label
    # not imported: payload_size: 1400
    # not imported: timeout: 9s500ms: at most 4s
    # not imported: probes from blackbox:9115: the monitor probes from its own place
    probe: icmp
    interval: 15s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [module], target_label: __param_module}
      - {regex: module, action: labeldrop}
      - {source_labels: [name], target_label: target}
      - {source_labels: [__param_module], regex: 'icmp|icmp_large', action: keep}
    targets:
      - 192.0.2.3
  - name: by_label-http_post_2xx
    # not imported: probes from blackbox:9115: the monitor probes from its own place
    probe: http
    http: {method: POST, valid_status_codes: [2xx], follow_redirects: true}
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [module], target_label: __param_module}
      - {regex: module, action: labeldrop}
      - {source_labels: [name], target_label: target}
      - {source_labels: [__param_module], regex: http_post_2xx, action: keep}
      - {source_labels: [__param_hostname], target_label: __host__}
      - {source_labels: [__address__], regex: '([^/]+/([^/].*)?)', replacement: 'http://$1', target_label: __address__}
  - name: by_label-http_2xx
    # not imported: probes from blackbox:9115: the monitor probes from its own place
    probe: http
    http: {valid_status_codes: [2xx], follow_redirects: true}
    interval: 15s
    timeout: 5s
    late_after: 5s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [module], target_label: __param_module}
      - {regex: module, action: labeldrop}
      - {source_labels: [name], target_label: target}
      - {source_labels: [__param_module], regex: 'http_2xx|', action: keep}
      - {source_labels: [__param_hostname], target_label: __host__}
      - {source_labels: [__address__], regex: '([^/]+/([^/].*)?)', replacement: 'http://$1', target_label: __address__}
    targets:
      - 'https://example.org'
  - name: by_label-tcp_connect
    # not imported: probes from blackbox:9115: the monitor probes from its own place
    probe: tcp
    address_family: prefer-ipv6
    source_address: '2001:db8::53'
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [module], target_label: __param_module}
      - {regex: module, action: labeldrop}
      - {source_labels: [name], target_label: target}
      - {source_labels: [__param_module], regex: tcp_connect, action: keep}
  - name: by_label-postgresql
    # not imported: probes from blackbox:9115: the monitor probes from its own place
    probe: tcp
    query_response: [{send: !!binary 'AAAACQTSFi8='}, {expect_bytes: S}]
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [module], target_label: __param_module}
      - {regex: module, action: labeldrop}
      - {source_labels: [name], target_label: target}
      - {source_labels: [__param_module], regex: postgresql, action: keep}
  - name: by_parameter
    # not imported: payload_size: 1400
    # not imported: timeout: 9s500ms: at most 4s
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: icmp
    interval: 15s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [__param_module], regex: 'icmp|icmp_large', action: keep}
    targets:
      - 192.0.2.4
  - name: by_parameter-http_post_2xx
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: http
    http: {method: POST, valid_status_codes: [2xx], follow_redirects: true}
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [__param_module], regex: http_post_2xx, action: keep}
      - {source_labels: [__param_hostname], target_label: __host__}
      - {source_labels: [__address__], regex: '([^/]+/([^/].*)?)', replacement: 'http://$1', target_label: __address__}
  - name: by_parameter-http_2xx
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: http
    http: {valid_status_codes: [2xx], follow_redirects: true}
    interval: 15s
    timeout: 5s
    late_after: 5s
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [__param_module], regex: 'http_2xx|', action: keep}
      - {source_labels: [__param_hostname], target_label: __host__}
      - {source_labels: [__address__], regex: '([^/]+/([^/].*)?)', replacement: 'http://$1', target_label: __address__}
    targets:
      - 'https://example.org'
  - name: by_parameter-tcp_connect
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: tcp
    address_family: prefer-ipv6
    source_address: '2001:db8::53'
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [__param_module], regex: tcp_connect, action: keep}
  - name: by_parameter-postgresql
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: tcp
    query_response: [{send: !!binary 'AAAACQTSFi8='}, {expect_bytes: S}]
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    file_sd_configs:
      - {files: ['/etc/prometheus/targets/*.json']}
    relabel_configs:
      - {source_labels: [__param_module], regex: postgresql, action: keep}
  - name: ssh
    # not imported: gate.example.org: it has no port
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: tcp
    address_family: prefer-ipv6
    source_address: '2001:db8::53'
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    targets:
      - 'gate.example.org:22'
      - 'gate.example.org:2222'
  - name: forms
    # not imported: probes from 127.0.0.1:9115: the monitor probes from its own place
    probe: http
    http: {method: POST, valid_status_codes: [2xx], follow_redirects: true}
    interval: 15s
    timeout: 9s500ms
    late_after: 9s500ms
    targets:
      - 'https://www.example.org/form'
