topology: [rack]
# Warn when hosts stay this much slower than usual.
incidents: {slow_rise: 20ms}
# With incident_after, a single host has time to come back. Half of a rack, site or group pages at once.
defaults: {timeout: 4s, late_after: 4s, incident_after: 5m, shared_incident_after: 5m}
groups:
  - name: inventory
    # addresses are from the column "IP address"
    # not imported: line 1: Servers in Amsterdam: it is above the headings
    # not imported: line 6: laptop, DHCP: it has no address
    probe: icmp
    targets:
      - {name: web-1, address: 192.0.2.10, labels: {owner: 'Sales; Europe', rack: r7}}
      - {name: web-2, address: 192.0.2.11, labels: {rack: r8}}
      - {name: 'db 1', address: '2001:db8::12', labels: {owner: 'Zoë', rack: r8}}
