# A monitor with eBPF, Prometheus and Grafana, all in this machine's network: docs/install.md
# List your hosts in config/heartprobe.yml, then:
#   echo COMPOSE_FILE=compose.host.yaml >> .env
#   docker compose up --detach
# To be notified, first put HEARTPROBE_WEBHOOK_URL into the file .env: docs/reference/alerting.md
# The three web ports listen on loopback. Grafana's first login is admin, admin.
# Use this file instead of compose.yaml, not on top of it. Both have the same volumes.
name: heartprobe

services:
  monitor:
    # Set HEARTPROBE_IMAGE to use an image with another name.
    image: ${HEARTPROBE_IMAGE:-localhost/heartprobe}
    build: {context: ../.., dockerfile: Containerfile}
    command: [run, --web.listen-address, "127.0.0.1:9862", --web.external-url, "${HEARTPROBE_URL:-http://127.0.0.1:9862}"]
    restart: unless-stopped
    network_mode: host
    read_only: true
    # Docker gives capabilities to no other user.
    user: "0:65532"
    cap_drop: [ALL]
    # Those of heartprobe.service, IPC_LOCK in place of its LimitMEMLOCK, and DAC_OVERRIDE for the
    # volume and the key, which belong to the image's user.
    cap_add: [BPF, DAC_OVERRIDE, IPC_LOCK, NET_ADMIN, NET_RAW, PERFMON]
    security_opt: ["no-new-privileges:true"]
    volumes:
      # The folder and not the file, which editors replace.
      - ./config:/etc/heartprobe:ro
      - monitor:/var/lib/heartprobe

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    network_mode: host
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --web.listen-address=127.0.0.1:9090
    volumes:
      - ./prometheus.host.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/heartprobe.rules.yml:/etc/prometheus/heartprobe.rules.yml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.4
    restart: unless-stopped
    network_mode: host
    environment:
      GF_SERVER_HTTP_ADDR: 127.0.0.1
      HEARTPROBE_READER_PASSWORD: ${HEARTPROBE_READER_PASSWORD:-}
      HEARTPROBE_WEBHOOK_URL: ${HEARTPROBE_WEBHOOK_URL:-}
    volumes:
      - ./datasource.host.yml:/etc/grafana/provisioning/datasources/heartprobe.yml:ro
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
    # Behind the bridge: in the machine's network, the image asks local users for no password.
    ports: ["127.0.0.1:5432:5432"]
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
