# A monitor, Prometheus with the alert rules, and Grafana with the dashboards: docs/install.md
# List your hosts in config/heartprobe.yml, then:  docker compose up --detach
# To be notified, first put HEARTPROBE_WEBHOOK_URL into the file .env: docs/reference/alerting.md
# The three web ports are open to this machine alone. Grafana's first login is admin, admin.
# On Linux, prefer compose.host.yaml. Behind this file's bridge the monitor uses no eBPF, and calls
# all hosts dead when this machine's link is down.
name: heartprobe

services:
  monitor:
    # Set HEARTPROBE_IMAGE to use an image with another name.
    image: ${HEARTPROBE_IMAGE:-localhost/heartprobe}
    build: {context: ../.., dockerfile: Containerfile}
    command: [run, --web.listen-address, ":9862", --web.external-url, "${HEARTPROBE_URL:-http://127.0.0.1:9862}"]
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # ICMP without privileges, for the image's group.
    sysctls: {net.ipv4.ping_group_range: 65532 65532}
    ports:
      - 127.0.0.1:9862:9862
      - 4863:4863/udp           # heartbeats of agents
    volumes:
      # The folder and not the file, which editors replace.
      - ./config:/etc/heartprobe:ro
      - monitor:/var/lib/heartprobe

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/heartprobe.rules.yml:/etc/prometheus/heartprobe.rules.yml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.4
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment:
      HEARTPROBE_READER_PASSWORD: ${HEARTPROBE_READER_PASSWORD:-}
      HEARTPROBE_WEBHOOK_URL: ${HEARTPROBE_WEBHOOK_URL:-}
    volumes:
      - ./datasource.yml:/etc/grafana/provisioning/datasources/heartprobe.yml:ro
      - ../grafana/dashboards:/etc/grafana/provisioning/dashboards:ro
      # With a webhook's URL, the folder alerting gets the rules and webhook.yml. Without one,
      # webhook.yml stays outside: Grafana refuses an empty URL, and your own policy must remain.
      - ../grafana/alerting${HEARTPROBE_WEBHOOK_URL:+/heartprobe.json}:/etc/grafana/provisioning/alerting${HEARTPROBE_WEBHOOK_URL:+/heartprobe.json}:ro
      - ../grafana/examples/webhook.yml:/etc/grafana/provisioning${HEARTPROBE_WEBHOOK_URL:+/alerting}/webhook.yml:ro
      - grafana:/var/lib/grafana

  # Only with --profile archive, and with the three passwords in .env: docs/reference/archive.md
  postgres:
    image: postgres:17
    profiles: [archive]
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:-}
      HEARTPROBE_WRITER_PASSWORD: ${HEARTPROBE_WRITER_PASSWORD:-}
      HEARTPROBE_READER_PASSWORD: ${HEARTPROBE_READER_PASSWORD:-}
    volumes:
      - ../postgres/setup.sql:/docker-entrypoint-initdb.d/heartprobe.sql:ro
      - postgres:/var/lib/postgresql/data

volumes:
  monitor:
  postgres:
  prometheus:
  grafana:
