# docs/reference/kubernetes.md describes the installation.

# Required: the image heartprobe that you have pushed, with its tag.
image: ""
imagePullSecrets: []

# An existing Secret with the fleet's key as `key`, and for several monitors the cluster's as `cluster-key`.
keySecret: heartprobe-key

monitor:
  # 3 or 5 form a cluster that votes, on different nodes.
  replicas: 1
  # heartprobe.yml, see docs/reference/configuration.md. The chart adds `keys` and `cluster`, where you set none.
  config:
    # Required, such as: [{name: nodes, services: [agent, kubelet], targets: [node-1.example.org]}]
    groups: []
  # More options of `heartprobe run`, such as --web.external-url=https://monitor.example.org
  args: []
  # Use the node's network, as root with the capabilities for eBPF: for large fleets, and for agents outside of Kubernetes.
  # Without it a monitor uses no eBPF, and takes a failure of its node's link for the death of its hosts.
  hostNetwork: false
  storage:
    size: 3Gi
    className: ""
  # For larger fleets see docs/sizing.md. A limit of CPU would delay pings.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  nodeSelector: {}
  tolerations: []

# Agents use the node's network, so their namespace needs the Pod Security level `privileged`.
agent:
  enabled: true
  # How many agents an update replaces at once. Dead nodes count too, and stop the update when they reach this number.
  maxUnavailable: 34%
  # The image heartprobe-agent that you have pushed, with its tag. Without it the agents use `image`, which is several times as large.
  image: ""
  # agent.yml, see docs/reference/agent.md. The chart adds `keys`, `monitors` and `socket`, where you set none.
  config:
    services:
      - {name: kubelet, check: {http: "http://127.0.0.1:10248/healthz"}}
  # Run as root without capabilities, see the node's processes, and offer it the socket for `heartprobe guard`.
  hostAccess: false
  # Keeps the agent on a node that is short of memory; "" for none. On GKE the chart adds the ResourceQuota that a system class needs.
  priorityClassName: system-node-critical
  resources:
    requests: {cpu: 10m, memory: 16Mi}
    limits: {memory: 64Mi}
  nodeSelector: {}

# A ServiceMonitor and the alert rules. They need the Prometheus Operator.
prometheus:
  enabled: true
  # The labels by which your Prometheus selects both, such as {release: kube-prometheus-stack}
  labels: {}
