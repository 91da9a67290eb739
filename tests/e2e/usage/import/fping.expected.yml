# Warn when hosts stay this much slower than usual.
incidents: {slow_rise: 20ms}
# With incident_after, a single host has time to come back. Half of a rack, site or group pages at once.
defaults: {timeout: 4s, late_after: 4s, incident_after: 5m, shared_incident_after: 5m}
groups:
  - name: hosts
    # not imported: line 3: "printer, second floor" after the host 192.0.2.2
    # not imported: line 8: 224.0.0.1 is a multicast address; list the hosts one by one
    probe: icmp
    targets:
      - 192.0.2.1
      - 192.0.2.2
      - gate.example.org
      - '2001:db8::7'
