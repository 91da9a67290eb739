modules:
  http_2xx:
    prober: http
    timeout: 5s
  icmp:
    prober: icmp
    timeout: 5s
    icmp:
      preferred_ip_protocol: ip4
  icmp_large:
    prober: icmp
    icmp: {payload_size: 1400}
  postgresql:
    prober: tcp
    tcp:
      query_response:
        - send: !!binary AAAACATSFi8=
        - expect_bytes: S
  tcp_connect:
    prober: tcp
    tcp: {preferred_ip_protocol: ip6, source_ip_address: '2001:db8::53'}
  http_post_2xx:
    prober: http
    http: {method: POST}
