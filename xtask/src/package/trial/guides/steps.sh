# What is done inside the machines that play the guides. The working directory has the guides' files.

case $(cat /etc/hostname) in
  mon-*) address=192.0.2.5 ;;
  db-*) address=192.0.2.11 unit=postgresql@15-main.service ;;
  *) address=192.0.2.11 unit=app.service ;;
esac

# Waits until a command succeeds.
until_it() {
  end=$(($(date +%s) + 240))
  while [ "$(date +%s)" -lt $end ]; do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 1
  done
  echo "in vain: $*"
  return 1
}

add_address() {
  ip address add $address/24 dev eth0
}

# Does what the package does, and gives all machines the same key.
install_heartprobe() {
  printf '127.0.0.1 localhost\n192.0.2.5 mon-1.example.org\n192.0.2.11 db-1.example.org web-1\n' >/etc/hosts
  systemd-sysusers /deploy/heartprobe.sysusers
  cp /deploy/heartprobe.service /deploy/heartprobe-agent.service /etc/systemd/system/
  mkdir /etc/heartprobe
  cp agent.yml heartprobe.yml /etc/heartprobe/
  echo 000102030405060708090a0b0c0d0e0f | install -o heartprobe -m 600 /dev/stdin /etc/heartprobe/key
  systemctl daemon-reload
}

# The monitor

start_monitor() {
  systemctl --no-block --no-reload disable --now postgresql ssh
  install_heartprobe
  if [ -e restart-app ]; then
    install restart-app /usr/local/bin/
    # All machines have the same host keys, so one of them can serve as the monitor's key.
    install -o heartprobe -m 600 /etc/ssh/ssh_host_ecdsa_key /etc/heartprobe/ssh-key
    echo "192.0.2.11 $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/etc/ssh/ssh_known_hosts
  fi
  systemctl --no-reload enable --now heartprobe
}

both_services_are_up() {
  test "$(curl -s http://127.0.0.1:9862/metrics | grep -c '^heartprobe_service_up{.* 1$')" = 2
}

until_up() {
  until_it both_services_are_up
}

pages() {
  cat /var/lib/heartprobe/pages 2>/dev/null | wc -l
}

has_pages() {
  test "$(pages)" -ge "$1"
}

until_pages() {
  until_it has_pages "$1"
}

# The hosts

prepare_host() {
  delay_start 0
  sed "s/nginx.service/$unit/" /deploy/polkit.rules >/etc/polkit-1/rules.d/heartprobe.rules
  install_heartprobe
  start
  until_serving
}

start_database_host() {
  mkdir /etc/systemd/system/$unit.d
  printf '[Service]\nExecStartPre=/bin/sh /trial/delay\n' >/etc/systemd/system/$unit.d/delay.conf
  prepare_host
  sh -e start-agent
}

start_web_host() {
  systemctl --no-block --no-reload disable --now postgresql
  cat >app.py <<'END'
import os, signal, socket, time

def hang(*_):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    time.sleep(3600)

os.system("sh /trial/delay")
signal.signal(signal.SIGUSR1, hang)
server = socket.create_server(("", 8080))
while True:
    with server.accept()[0] as client:
        try:
            client.recv(4096)
            client.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")
        except OSError:
            pass
END
  cat >/etc/systemd/system/$unit <<END
[Install]
WantedBy=multi-user.target
$(cat app.service)
ExecStart=/usr/bin/python3 /trial/app.py
END
  useradd --create-home restarter
  install -D -m 644 /etc/ssh/ssh_host_ecdsa_key.pub /home/restarter/.ssh/authorized_keys
  echo 'restarter ALL=NOPASSWD: /usr/bin/systemctl restart app' >/etc/sudoers.d/restarter
  prepare_host
  systemctl --no-reload enable --now $unit heartprobe-agent
}

until_serving() {
  if [ $unit = app.service ]; then
    until_it curl -fs -m 1 http://127.0.0.1:8080/health
  else
    until_it pg_isready -t 1
  fi
}

# Counts the restarts that the agent, or the monitor by SSH, has begun.
restarts() {
  journalctl --no-pager --output cat | grep -E 'restarting .* by systemctl|restarter : .*COMMAND=.*restart' | wc -l
}

# Makes each start of the service take so many seconds longer.
delay_start() {
  echo "sleep $1" >delay
}

signal() {
  kill -s "$1" "$(systemctl show --property MainPID --value $unit)"
  sleep 1
}

crash() {
  signal KILL
}

# The application then ignores SIGTERM. A frozen PostgreSQL blocks its unit's stop command.
hang() {
  if [ $unit = app.service ]; then signal USR1; else signal STOP; fi
}

stop() {
  systemctl stop $unit
}

start() {
  systemctl start $unit
}

reexec() {
  for _ in 1 2 3 4 5; do
    systemctl daemon-reexec
    sleep 1
  done
}

pause_dbus() {
  systemctl stop dbus.socket dbus.service
  sleep 5
  systemctl start dbus.socket dbus.service
  journalctl --no-pager --unit heartprobe-agent | grep 'cannot check postgres'
}

guard_exits_with() {
  code=0
  heartprobe-agent guard --service postgres || code=$?
  test $code = "$1"
}

# Before the first start of the agent, only its unit names its user.
check_as_root() {
  cat >mistakes.yml <<END
{keys: {current: /etc/heartprobe/key}, monitors: [192.0.2.5], socket: off, services: [
  {name: postgres, check: {systemd: postgresql.service}}]}
END
  heartprobe-agent agent --check --config.file mistakes.yml >said
  grep 'WARNING: postgresql.service is active without a process' said
  grep 'WARNING: the agent runs as heartprobe' said
}

# Runs mktemp in the agent's sandbox, as a check would.
write_temporary_files() {
  sed -E '/^(Restart|Watchdog|RuntimeDirectory|RemoveIPC)/d; s/^Type=.*/Type=oneshot/
    s|^ExecStart=.*|ExecStart=/bin/sh -c "mktemp \&\& mktemp -p /var/tmp"|' \
    /deploy/heartprobe-agent.service >/run/systemd/system/sandboxed.service
  systemctl start sandboxed
}
