# heartprobe's configuration. After a change:  heartprobe check-config
# All keys, with units, ranges and defaults:   docs/reference/configuration.md

# The fleet's key, a file beside this one. Copy it to every host: a reflector answers only monitors that have its key.
keys:
  current: key

# To see a dead member of a link bundle, ping each host from four ports in turn. A firewall on the
# way then keeps four flows for each host, and its stale sessions can page as loss.
# source_ports: 4

incidents:
  slow_rise: 20ms         # not a default: warn when hosts stay this much slower than usual

# For all groups that do not say otherwise. These are the defaults: a dead host is known within 3 × 5s + 1s.
defaults:
  interval: 5s            # between two pings of a host
  # timeout: 1s           # a later answer does not count; http and tls wait for the interval
  critical_after: 2       # missed in a row
  dead_after: 3           # missed in a row
  # Not a default: a single host has this long to come back before it pages, as after a reboot.
  # Half of a rack, site or group pages at once. This key delays neither verdicts nor actions on verdicts.
  # See docs/reference/routine.md.
  incident_after: 5m
  # The same for a few hosts that fail together.
  shared_incident_after: 5m

groups:
  - name: example
#    interval: 1s          # any key of defaults
#    labels: {dc: ams}     # further labels of its metrics
    targets:
      - 127.0.0.1         # this machine. It answers while this runs:  heartprobe reflect --key key
#      - web-1.example.org
#      - 192.0.2.10
#      - 198.51.100.0/24   # every host of a network
