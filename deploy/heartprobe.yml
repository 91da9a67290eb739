# Configuration of the monitor. Check it:       heartprobe check-config --config.file heartprobe.yml
# All keys, with units, ranges and defaults:   docs/reference/configuration.md

# The fleet's key, the same on this monitor and all hosts; create one with: heartprobe keygen --out key
# File names are relative to this file. Without a key anyone can answer for a host.
# Services and jobs need a key, unless you write `keys: none`.
#keys:
#  current: key
#  previous: old-key       # also accepted, while the fleet changes its key

# What sends the pings: auto, af-xdp, kernel or socket.
#engine: auto

# How many threads probe: as many as it takes, or 1 to 8.
#probers: auto

# To see a dead member of a link bundle, ping each host from four ports in turn. A firewall on the
# way then keeps four flows for each host, and its stale sessions can page as loss.
# source_ports: 4

# DSCP of the pings, 0 to 63.
#dscp: 0

# Where eBPF receives pongs: auto, tc, native, generic, or off (only through sockets).
#xdp: auto

# The only interfaces that use eBPF; without this key, all that lead to targets.
#interfaces: [eth0]

# The port for heartbeats of services, and whether services that nobody configured are adopted. See docs/reference/agent.md.
#services: {port: 4863, auto: false, auto_most: 1000}

# The labels that describe failure domains, from coarse to fine, and the hosts that wake nobody. See docs/reference/incidents.md.
#topology: [dc, rack]
incidents:
  slow_rise: 20ms         # not a default: warn when hosts stay this much slower than usual
#  severities: [{labels: {env: lab}, severity: info}]

# Settings for all groups; each can have its own. These are the defaults: a dead host is detected within 3 × 5s + 1s.
defaults:
  interval: 5s            # between two pings of a target
  # timeout: 1s           # a later answer does not count; http and tls wait for the interval
  # late_after: 250ms     # a later answer is late; unless you write this, distant hosts and servers get more time
  critical_after: 2       # missed in a row
  dead_after: 3           # missed in a row
  up_after: 1             # good in a row, to be up again
  confirm_interval: off   # or 500ms: ping a silent host again at once; detected within 7s, see docs/reference/verdicts.md
  # incident_after: 5m    # a lone host pages only when it has been down this long, see docs/reference/incidents.md
  # incident_backoff: 5m  # and this much longer after three such pages for its group
  # shared_incident_after: 5m  # the wait of a few hosts that fail together
  port: 4862              # UDP port of the reflectors

groups:
  - name: web
    interval: 1s          # any key of defaults
    labels: {dc: ams}     # further labels of its metrics
#    services: [agent, {name: queue, session_timeout: 5m, beat_interval: 1m}]
#    session_timeout: 15s  # without a heartbeat for so long a service is dead, and its host a zombie
#    pings: on             # off: judged only by heartbeats, for hosts that cannot be pinged
    targets:
      - 192.0.2.10
      - web-2.example.org
      - "web-3.example.org:4863"
      - {name: web-4, address: 192.0.2.14, labels: {rack: r7}}   # a name and labels of its own

#    file_sd_configs:      # files with more targets, as Prometheus has them
#      - files: [targets/*.yml]

  - name: racks
    targets:
      - 198.51.100.0/24   # 254 hosts: network and broadcast address are left out
      - "[2001:db8::7]:4862"
    overrides:            # for some of its targets; the last match wins
      - {match: 198.51.100.128/25, late_after: 50ms}
      - {match: 198.51.100.200, dead_after: 10}

# Backups and cron jobs: docs/reference/jobs.md
#jobs:
#  - {name: backup, host: web-4, cron: "0 2 * * *", grace: 10m, max_duration: 3h}

# Recurring maintenance: docs/guides/maintenance.md
#maintenance:
#  - {name: patches, hosts: group=web, cron: "0 2 * * sun", duration: 2h}
