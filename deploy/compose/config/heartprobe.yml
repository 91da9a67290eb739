# The monitor's configuration: docs/reference/configuration.md
# After a change, restart the container.

# For agents and jobs, put the fleet's key beside this file, readable by user 65532.
#keys: {current: key}

# With the profile archive, put HEARTPROBE_WRITER_PASSWORD into a file likewise.
# With compose.host.yaml, write @127.0.0.1 in place of @postgres.
#archive: {url: "postgres://heartprobe@postgres/heartprobe?sslmode=disable", cluster: main, password_file: archive-password}

# Warn when hosts stay this much slower than usual.
incidents: {slow_rise: 20ms}

groups:
  - name: hosts
    probe: icmp
    targets:
      - 127.0.0.1         # the monitor itself
#      - web-1.example.org
#      - 198.51.100.0/24
