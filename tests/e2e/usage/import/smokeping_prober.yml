---
targets:
- hosts:
  - core-1.example.org
  - core-2.example.org
  interval: 500ms
  network: ip
  protocol: icmp
  size: 56
  tos: 0x00
  labels: {site: ams, service: backbone}
- host: 198.51.100.9
  source: 192.0.2.53
  network: ip4
