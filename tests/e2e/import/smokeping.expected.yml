defaults: {probe: icmp, timeout: 4s, late_after: 4s, rtt_histogram: target}
groups:
  - name: smokeping
    targets:
      - {name: Local, address: localhost}
  - name: Europe
    # not imported: alerts = someloss
    # not imported: Website: probe = Curl
    # not imported: Home: host = DYNAMIC
    # not imported: Both: host = /Europe/Amsterdam /Asia/Tokyo
    targets:
      - {name: Amsterdam, address: ams.example.org}
  - name: Asia
    dns_sd_configs:
      - {names: [sel.example.org], type: AAAA}
    relabel_configs:
      - {source_labels: [__meta_dns_name], target_label: host}
    targets:
      - {name: Tokyo, address: '2001:db8:81::1'}
      - {name: Seoul, address: sel.example.org}
