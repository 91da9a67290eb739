defaults: {interval: 1s, timeout: 800ms, late_after: 800ms, witnesses: off}
keys: {current: key}
incidents: {resolve_after: 10s}
topology: [rack]
mesh: {hosts: group=edge, interval: 1s}
groups:
  - name: switch
    targets:
      - {name: tor-r1, address: 198.19.1.250, labels: {rack: r1}}
      - {name: tor-r2, address: 198.19.2.250, labels: {rack: r2}}
      - {name: tor-r3, address: 198.19.3.250, labels: {rack: r3}}
  - name: web
    parents: ['tor-{{ labels.rack }}']
    file_sd_configs: [{files: [hosts.json]}]
  - name: edge
    file_sd_configs: [{files: [edge.json]}]
  - name: batch
    file_sd_configs: [{files: [batch.json]}]
  - name: shop
    probe: tls
    port: 443
    tls_config: {insecure_skip_verify: true}
    targets: [198.19.4.1]
  - {name: front, probe: http, targets: [198.19.5.1, 198.19.5.2, 198.19.5.3]}
  - {name: app, services: [api], targets: [198.19.6.1, 198.19.6.2, 198.19.6.3]}
  - {name: store, services: [db, queue], targets: [198.19.7.1, 198.19.7.2, 198.19.7.3]}
  - {name: mail, targets: [198.19.8.1, 198.19.8.2, 198.19.8.3]}
  - {name: cache, targets: [198.19.9.1, 198.19.9.2, 198.19.9.3]}
  - {name: radio, targets: [198.19.10.1, 198.19.10.2, 198.19.10.3]}
  - {name: vpn, targets: [198.19.11.1, 198.19.11.2, 198.19.11.3]}
  - {name: old, targets: [198.19.12.1, 198.19.12.2, 198.19.12.3]}
  - {name: workers, incident_after: 5m, targets: [198.19.13.0/29]}
  - {name: pool, min_up: 3, targets: [198.19.14.1, 198.19.14.2, 198.19.14.3]}
  - {name: cell-a, min_up: 2, targets: [198.19.15.1, 198.19.15.2]}
  - {name: cell-b, min_up: 2, targets: [198.19.16.1, 198.19.16.2]}
  - {name: cell-c, min_up: 2, targets: [198.19.17.1, 198.19.17.2]}
  - {name: cell-d, min_up: 2, targets: [198.19.18.1, 198.19.18.2]}
  - {name: dump, targets: [198.19.19.1, 198.19.19.2, 198.19.19.3]}
  - {name: spare, targets: [198.19.20.0/27]}
  - {name: stale, targets: [198.19.21.0/28, 198.19.21.101, 198.19.21.102, 198.19.21.103]}
  - {name: lost, targets: [192.0.2.1]}
jobs:
  - {name: backup, every: 30d, grace: 1d}
  - {name: dump, hosts: group=dump, every: 30d, grace: 1d}
actions:
  - name: tell
    trigger: incidents
    severities: [critical, warning]
    command:
      start: [sh, -c, 'echo start $HEARTPROBE_SCOPE >> /tmp/messages']
      end: [sh, -c, 'echo end $HEARTPROBE_SCOPE >> /tmp/messages']
  - name: restart
    groups: [app]
    states: [zombie]
    at_most: 100%
    command:
      start: [sh, -c, 'echo restart $HEARTPROBE_TARGET >> /tmp/messages']
