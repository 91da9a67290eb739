# install.sh SOURCES PROGRAMS CARGO_HOME: runs the programs of a folder in namespaces of their own, where no copy of the sources can be seen.
set -eu
exec 3<"$2/heartprobe" 4<"$2/heartprobe-agent"
for folder in "$1" "$3" /tmp; do
  if [ -d "$folder" ]; then mount -t tmpfs tmpfs "$folder"; fi
done
cd /tmp
cat <&3 >heartprobe
cat <&4 >heartprobe-agent
chmod +x heartprobe heartprobe-agent
ip link set lo up

# Waits until the monitor at a port serves a text at a path.
serves() {
  for _ in $(seq 120); do
    if busybox wget -q -O - "http://127.0.0.1:$1$2" 2>/dev/null | grep -q "$3"; then return; fi
    sleep 0.5
  done
  echo "no $3 at $2"
  cat ./*.log
  return 1
}

./heartprobe demo --web.listen-address 127.0.0.1:9000 >demo.log 2>&1 &
serves 9000 /metrics '^heartprobe_target_up.* 1$'
serves 9000 / '<title>'
kill $!

./heartprobe init --config.file ./heartprobe.yml
./heartprobe-agent reflect --key key 2>reflect.log &
./heartprobe run --config.file heartprobe.yml --storage.path storage 2>run.log &
serves 9862 /metrics '^heartprobe_target_up.* 1$'
./heartprobe health

./heartprobe extract deploy
grep -q 'alert: HeartprobeTargetDead' deploy/prometheus/heartprobe.rules.yml
grep -q '"panels"' deploy/grafana/dashboards/heartprobe/fleet.json
grep -q '^ExecStart=' deploy/heartprobe.service
cmp deploy/prometheus/heartprobe.rules.yml deploy/helm/heartprobe/files/heartprobe.rules.yml
