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
  - name: Asia-FPing6
    address_family: ipv6
    targets:
      - {name: Tokyo, address: '2001:db8:81::1'}
      - {name: Seoul6, address: sel.example.org}
  - name: Asia
    targets:
      - {name: Seoul, address: sel.example.org}
