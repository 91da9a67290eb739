# What the container does with the Ansible role. It runs in /trial, beside the playbook and the packages.
set -e
export LC_ALL=C.UTF-8

# Runs the shipped playbook against this machine, with further variables.
play() {
  ansible-playbook --connection local --inventory web-1, --diff ansible/agents.yml --extra-vars "{
    ansible_python_interpreter: /usr/bin/python3, ansible_pipelining: true, ansible_become: false, heartprobe_agent_packages: /trial,
    heartprobe_agent_key: /trial/key, heartprobe_agent_monitors: [127.0.0.1], $1}" </dev/null >played 2>&1 || { cat played; return 1; }
  cat played
}

answers() {
  ./full ping --count 10 --key "$1" 127.0.0.1
}

# Whether the agent's unit runs this program.
runs() {
  test "$(readlink -f /usr/bin/heartprobe)" = "/usr/bin/$1"
  systemctl is-active heartprobe-agent
}

role_with_package() {
  printf '%032d\n' 1 >key
  play ''
  answers key
  systemctl is-enabled heartprobe-agent
  grep 'host: web-1' /etc/heartprobe/agent.yml
  if grep -f key played; then return 1; fi
  play ''
  grep 'changed=0' played
  runs heartprobe-agent
}

# A host with the whole program keeps it, until the role is told to switch.
role_with_whole_package() {
  dpkg --install heartprobe_*.deb
  play ''
  runs heartprobe
  play 'heartprobe_agent_program: heartprobe-agent'
  runs heartprobe-agent
  answers key
  dpkg --purge heartprobe heartprobe-agent
}

role_with_tarball() {
  play 'heartprobe_agent_format: tarball'
  runs heartprobe-agent
  answers key
  # The first step of a key rotation reloads the agent, and nothing is unpacked again.
  process=$(systemctl show --property MainPID --value heartprobe-agent)
  printf '%032d\n' 2 >new-key
  play 'heartprobe_agent_format: tarball, heartprobe_agent_previous_key: /trial/new-key'
  answers new-key
  test "$process" = "$(systemctl show --property MainPID --value heartprobe-agent)"
}

# A new host gets the tarball if the package was built with a newer glibc, and then keeps it.
role_with_newer_package() {
  systemctl stop heartprobe-agent
  rm /usr/bin/heartprobe /usr/bin/heartprobe-agent
  dpkg-deb --raw-extract heartprobe-agent_*.deb newer
  sed -i 's/libc6[^,]*/libc6 (>= 2.99)/' newer/DEBIAN/control
  dpkg-deb -Znone --build newer heartprobe-agent_*.deb
  play ''
  runs heartprobe-agent
  answers key
  play ''
  grep 'changed=0' played
}

role_with_package
role_with_whole_package
role_with_tarball
role_with_newer_package
