# Warn when hosts stay this much slower than usual.
incidents: {slow_rise: 20ms}
# With incident_after, a single host has time to come back. Half of a rack, site or group pages at once.
defaults: {timeout: 4s, late_after: 4s, incident_after: 5m, shared_incident_after: 5m, rtt_histogram: target}
groups:
  - name: smokeping
    probe: icmp
    targets:
      - {name: Local, address: localhost}
  - name: Europe
    # not imported: alerts = someloss
    # not imported: Website: host = www.example.org: probe = Curl does not ping
    # not imported: Home: host = DYNAMIC: it reports its address itself
    # not imported: Both: host = /Europe/Amsterdam /Asia/Tokyo: it is a graph of other hosts
    probe: icmp
    targets:
      - {name: Amsterdam, address: ams.example.org}
  - name: Asia-FPing6
    probe: icmp
    address_family: ipv6
    targets:
      - {name: Tokyo, address: '2001:db8:81::1'}
      - {name: Seoul6, address: sel.example.org}
  - name: Asia
    probe: icmp
    targets:
      - {name: Seoul, address: sel.example.org}
