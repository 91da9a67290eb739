# arm64.sh ENGINE XDP_MODE RECEIVE: a monitor with this engine sees a host live and die, whose agent answers in the kernel.
set -e
ip=/sbin/ip
cd "$(mktemp -d)"
trap 'set +e; kill $agent $monitor 2>/dev/null; wait; cat *.log; $ip link delete monitor; $ip netns delete host' EXIT

shows() {
  for _ in $(seq 120); do
    if wget -q -O - http://127.0.0.1:9862/metrics 2>/dev/null | grep "$1"; then return; fi
    kill -0 $monitor || break
    sleep 1
  done
  echo "in vain: $1"
  return 1
}

$ip netns add host
$ip link add monitor type veth peer name host netns host
$ip address add 198.18.0.1/24 dev monitor
$ip link set monitor up
$ip -n host address add 198.18.0.2/24 dev host
$ip -n host link set host up

heartprobe keygen --out key
# The static program finds the name in this file, whatever modules the system asks for.
echo 198.18.0.2 web-1 >/etc/hosts
echo 'hosts: missing [UNAVAIL=return] files' >/etc/nsswitch.conf
cat >agent.yml <<END
{keys: {current: key}, host: host, monitors: [198.18.0.1], socket: off, reflect: {xdp: [host], xdp_mode: $2}}
END
cat >heartprobe.yml <<END
engine: $1
keys: {current: key}
defaults: {interval: 1s, late_after: 900ms}
groups:
  - {name: test, services: [agent], targets: [{name: host, address: 198.18.0.2}]}
END
$ip netns exec host heartprobe-agent agent --config.file agent.yml 2>agent.log &
agent=$!
for _ in $(seq 120); do
  if grep 'the kernel answers pings' agent.log; then break; fi
  sleep 1
done
grep -q 'the kernel answers pings' agent.log
heartprobe run --config.file heartprobe.yml --storage.path storage 2>monitor.log &
monitor=$!

shows "heartprobe_engine_info{.*transmit=\"$1\",receive=\"$3\""
shows 'heartprobe_target_up{.* 1$'
shows 'heartprobe_service_up{.*service="agent".* 1$'
heartprobe ping --key key --count 1 web-1
kill -KILL $agent
shows 'heartprobe_target_up{.* 0$'
