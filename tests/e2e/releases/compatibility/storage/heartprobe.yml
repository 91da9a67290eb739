# The monitor that wrote this folder ran with this configuration.
xdp: off
defaults: {interval: 250ms, timeout: 200ms, late_after: 130ms}
groups:
  - name: web
    targets:
      - {name: answers, address: 127.0.0.1}
      - {name: silent, address: 127.0.0.2}
      - {name: repaired, address: 127.0.0.3}
  - name: jobs
    pings: off
    services: [{name: backup, session_timeout: 1s}]
    targets: [{name: worker, address: 127.0.0.1}]
  - name: listed
    http_sd_configs: [{url: "http://127.0.0.1:9081/hosts.json"}]
actions:
  - name: notify
    groups: [web]
    at_most: 100%
    webhook: {url: "http://127.0.0.1:9080/"}
