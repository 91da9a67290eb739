topology: [site]
# Warn when hosts stay this much slower than usual.
incidents: {slow_rise: 20ms}
# With incident_after, a single host has time to come back. Half of a rack, site or group pages at once.
defaults: {timeout: 4s, late_after: 4s, incident_after: 5m, shared_incident_after: 5m, rtt_histogram: target}
groups:
  - name: smokeping-1
    # not imported: interval: 500ms: at least 1s, so that distant hosts have time to answer
    # not imported: answers after 900ms
    probe: icmp
    interval: 1s
    timeout: 900ms
    late_after: 900ms
    labels: {exported_service: backbone, site: ams}
    targets:
      - core-1.example.org
      - core-2.example.org
  - name: smokeping-2
    # not imported: answers after 900ms
    probe: icmp
    interval: 1s
    timeout: 900ms
    late_after: 900ms
    source_address: 192.0.2.53
    address_family: ipv4
    targets:
      - 198.51.100.9
