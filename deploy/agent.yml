# Configuration of the agent. Check it:         heartprobe agent --check --config.file agent.yml
# All keys, with units, ranges and defaults:   docs/reference/agent.md

# The fleet's key, a copy of the monitor's. File names are relative to this file.
# Without a key anyone can send heartbeats in the name of this host.
keys:
  current: key
#  previous: old-key       # also accepted, while the fleet changes its key

# This host's name in the monitor's configuration; by default its host name.
#host: web-1.example.org

# Where pings are answered; by default on every address. With another reflector on this host: reflect: off
#reflect:
#  listen: ["0.0.0.0:4862", "[::]:4862"]
#  xdp: [eth0]             # also answer in the kernel; the unit file says what that needs
#  xdp_mode: auto
#  stamp: 862              # also answer STAMP; the unit file says what that needs

# Where heartprobe guard asks whether a service of this host lives, so that a zombie runs no jobs: docs/reference/agent.md
#socket: /run/heartprobe-agent/agent.sock

# Where heartbeats are sent.
monitors:
  - mon-1.example.org
  - "192.0.2.1:4863"

# Whether monitors acknowledge heartbeats.
#ack: true

# Without a heartbeat for so long a service is dead, unless the monitor's configuration says otherwise.
#session_timeout: 15s
#beat_interval: 5s         # a third of it by default

# How long a restart of the agent or this host may take. When the agent is stopped, it announces that, and wakes nobody until then.
#restart_time: 5m

# Report a failed check to the monitors at once, in place of waiting for the session timeout. Also possible for single services.
#report: at-once

# The services of this host. The agent sends heartbeats for those that work, and its own as the service named agent.
services:
  - name: nginx
    check: {systemd: nginx.service}
    interval: 5s           # between two checks
    timeout: 2s            # a check that takes longer has failed
#    on_failure: {restart: nginx.service}   # after three failed checks; docs/reference/agent.md says what this needs

  - name: page
    check: {http: "http://127.0.0.1/health"}

#  - {name: postgres, check: {tcp: "127.0.0.1:5432"}}
#  - {name: cron, check: {process: cron}}
#  - {name: sshd, check: {pid_file: /run/sshd.pid}}
#  - {name: queue, check: {file: {path: /var/lib/queue/stamp, fresh: 5m}}, interval: 1m}
#  - {name: shop, check: {command: [curl, -fsS, "https://shop.example.org/"]}, interval: 30s, timeout: 10s}
