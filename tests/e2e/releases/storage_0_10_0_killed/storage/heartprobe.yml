defaults: {interval: 1s, timeout: 800ms, late_after: 800ms, witnesses: off}
incidents: {resolve_after: 2s}
topology: [rack]
groups:
  - name: switch
    targets:
      - {name: tor-r1, address: 198.19.1.250, labels: {rack: r1}}
      - {name: tor-r2, address: 198.19.2.250, labels: {rack: r2}}
      - {name: tor-r3, address: 198.19.3.250, labels: {rack: r3}}
  - name: web
    parents: ['tor-{{ labels.rack }}']
    file_sd_configs: [{files: [hosts.json]}]
  - name: shop
    probe: tls
    port: 443
    tls_config: {insecure_skip_verify: true}
    targets: [198.19.4.1]
  - name: lost
    targets: [192.0.2.1]
  - name: app
    services: [api]
    targets: [198.19.6.1]
jobs:
  - {name: backup, every: 30d, grace: 1d}
  - {name: cleanup, every: 30d, grace: 1d}
actions:
  - name: tell
    trigger: incidents
    groups: [switch, web]
    command:
      start: [sh, -c, 'echo start $HEARTPROBE_SCOPE >> /tmp/messages']
      end: [sh, -c, 'echo end $HEARTPROBE_SCOPE >> /tmp/messages']
  - name: restart
    groups: [app]
    states: [zombie]
    at_most: 100%
    command:
      start: [sh, -c, 'echo restart $HEARTPROBE_TARGET >> /tmp/messages']
  - name: drain
    groups: [web]
    states: [dead, zombie, maintenance]
    at_most: 50%
    agent_check: {listen: "127.0.0.1:9864"}
