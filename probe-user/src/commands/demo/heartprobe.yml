# The configuration of `heartprobe demo`. config.rs fills in the variables.
keys: {current: key}
xdp: $xdp
services: {port: $beat_port}
topology: [site, rack]
mesh: {hosts: group=cache, interval: 400ms}
jobs: [{name: backup, every: 1h, severity: warning}]

incidents:
  resolve_after: 8s       # incidents keep up with the story, but wait for the last slow hosts
  slow_after: 10s
  slow_rise: 120ms        # use 20ms for real hosts, which do not wait for this machine
  slow_margin: 500ms      # the hosts share the CPUs with whatever else runs here

actions:                  # the hung service returns once story.rs finds the file "restarted"
  - name: drain
    groups: [db]
    states: [zombie]
    file: {path: drained, template: drained.j2}
  - name: restart
    groups: [db]
    states: [zombie]
    for: 15s
    command: {start: [/bin/sh, -c, 'echo "$HEARTPROBE_TARGET" >"$0/restarted"', $folder]}

defaults:
  port: $ping_port
  interval: 1s
  late_after: 900ms
  overload_cpu: 90%
  incident_after: 0s
  witnesses: off          # the simulated hosts do not implement it
  parents: ["switch/tor-{{ labels.rack }}"]

groups:
  - name: web
    incident_after: 5m
    incident_backoff: 0s
    targets: $web
  - name: cache
    targets: $cache
  - name: db
    services: [{name: postgres, session_timeout: 4s, beat_interval: 1s}]
    targets: $db
  - name: switch
    parents: []
    targets: $switch
