# What the container does with the Debian packages: it upgrades them, switches between them, and purges them. It runs in /trial.
set -eu
export LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive

# dpkg must not ask anything.
exec </dev/null

# Builds today's package with an earlier version number.
build_old_package() {
  dpkg-deb --raw-extract heartprobe_*.deb old
  # If deploy/agent.yml changes, every host that has edited its copy is asked a question during the upgrade.
  echo '4fadbeddde8717f71a6dc7dc15f22051  old/etc/heartprobe/agent.yml' | md5sum --check
  sed -i 's/^Version: .*/Version: 0.0.1-1/' old/DEBIAN/control
  dpkg-deb -Znone --build old old.deb
}

# Edits the configuration, and enables a unit.
set_up() {
  unit=$1
  printf '%032d\n' 1 | install -o heartprobe -m 400 /dev/stdin /etc/heartprobe/key
  echo '{keys: {current: key}, host: web-1, monitors: [127.0.0.1]}' >/etc/heartprobe/agent.yml
  md5sum /etc/heartprobe/key /etc/heartprobe/agent.yml >mine
  systemctl enable --now "$unit"
}

install_old_package() {
  dpkg --install old.deb
  echo '# Mine.' >>/etc/heartprobe/heartprobe.yml
  set_up "$1"
}

pid() {
  systemctl show --property MainPID --value "$unit"
}

# Waits for a reply: systemd does not know when the reflector is ready.
answers() {
  for _ in $(seq 60); do
    if ./full ping --count 1 --key /etc/heartprobe/key 127.0.0.1; then return; fi
    sleep 0.5
  done
  return 1
}

# The unit runs this program with the host's files, and cron lines work with both names.
works_with() {
  test "$(readlink -f /usr/bin/heartprobe)" = "/usr/bin/$1"
  md5sum --check mine
  getent passwd heartprobe
  systemctl is-enabled "$unit"
  answers
  for name in heartprobe heartprobe-agent; do
    $name beat --to 127.0.0.1 --service web --key /etc/heartprobe/key
    $name guard --help >/dev/null
  done
}

purge_last() {
  dpkg --purge "$@"
  if getent passwd heartprobe || systemctl is-active "$unit"; then return 1; fi
  left=$(find /etc /usr /var/lib /run -maxdepth 4 -name '*heartprobe*' ! -name '*.service.d')
  test -z "$left" || { echo "left: $left"; return 1; }
}

upgrade() {
  install_old_package "$1"
  before=$(pid)
  dpkg --install heartprobe_*.deb
  works_with heartprobe
  test "$before" != "$(pid)"
  grep Mine /etc/heartprobe/heartprobe.yml
  # An upgrade leaves a stopped unit alone.
  systemctl stop "$unit"
  dpkg --install heartprobe_*.deb
  if systemctl is-active "$unit"; then return 1; fi
  purge_last heartprobe
}

# A unit keeps its old process if the new version refuses its file in /etc/heartprobe.
refused_upgrade() {
  install_old_package "$1"
  before=$(pid)
  echo 'no_such_key: true' >>"/etc/heartprobe/$2"
  dpkg --install heartprobe_*.deb 2>complaints
  grep "$unit.service was not restarted" complaints
  systemctl is-active "$unit"
  test "$before" = "$(pid)"
  purge_last heartprobe
}

# The arguments are the command that installs a package.
switch_from_old_package() {
  install_old_package heartprobe-agent
  "$@" ./heartprobe-agent_*.deb
  works_with heartprobe-agent
  dpkg --purge heartprobe
  works_with heartprobe-agent
  test ! -e /etc/heartprobe/heartprobe.yml
  purge_last heartprobe-agent
}

switch_back_and_forth() {
  dpkg --install heartprobe-agent_*.deb
  test ! -e /etc/heartprobe/key
  if systemctl is-active heartprobe-agent heartprobe-reflect; then return 1; fi
  set_up heartprobe-agent
  works_with heartprobe-agent
  dpkg --install heartprobe_*.deb
  works_with heartprobe
  heartprobe check-config --no-dns
  dpkg --install heartprobe-agent_*.deb
  works_with heartprobe-agent
  # A monitor whose package is only removed keeps its key and its data.
  mkdir -p /var/lib/heartprobe
  dpkg --purge heartprobe-agent
  ls /etc/heartprobe/key /etc/heartprobe/heartprobe.yml /var/lib/heartprobe
  purge_last heartprobe
}

# In this container, systemd can give the reflector neither a user namespace nor credentials. The emulated machine runs the unit as it is.
mkdir /etc/systemd/system/heartprobe-reflect.service.d
cat >/etc/systemd/system/heartprobe-reflect.service.d/container.conf <<END
[Service]
PrivateUsers=no
DynamicUser=no
User=heartprobe
ExecStart=
ExecStart=/usr/bin/heartprobe reflect --key /etc/heartprobe/key
END

build_old_package
upgrade heartprobe-agent
upgrade heartprobe-reflect
refused_upgrade heartprobe heartprobe.yml
refused_upgrade heartprobe-agent agent.yml
switch_from_old_package dpkg --install
switch_from_old_package apt-get install --yes --purge
switch_back_and_forth
