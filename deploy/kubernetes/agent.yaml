# An agent on each node: it answers pings, checks what runs on the node, and sends heartbeats for what works.
# See docs/reference/kubernetes.md.
# describes how to create the key's Secret. Change the image, and the monitors. The namespace needs the Pod Security level `privileged`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: heartprobe-agent
  labels: {app.kubernetes.io/name: heartprobe-agent}
data:
  # All keys are in docs/reference/agent.md.
  agent.yml: |
    keys: {current: /etc/heartprobe-key/key}
    monitors: [mon-1.example.org]
    services:
      - {name: kubelet, check: {http: "http://127.0.0.1:10248/healthz"}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: heartprobe-agent
  labels: {app.kubernetes.io/name: heartprobe-agent}
spec:
  # Dead nodes count as unavailable, so with the default of 1 a single one stops every update.
  updateStrategy:
    rollingUpdate: {maxUnavailable: 34%}
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: heartprobe-agent}
  template:
    metadata:
      labels: {app.kubernetes.io/name: heartprobe-agent}
    spec:
      # The node's own name and addresses. hostPID: for checks of the kinds process and pid_file.
      hostNetwork: true
      hostPID: true
      dnsPolicy: ClusterFirstWithHostNet
      # Also on nodes that are reserved or in trouble.
      tolerations:
        - operator: Exists
      # GKE refuses this outside of kube-system, unless the namespace has a ResourceQuota for it.
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 5
      containers:
        - name: agent
          image: REGISTRY/heartprobe-agent:TAG
          args: [agent, --config.file, /etc/heartprobe/agent.yml, --web.listen-address, "127.0.0.1:9865"]
          # An agent that hangs is restarted. It does not depend on the monitors.
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 9865, path: /metrics}
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
          securityContext:
            # The key and the folder of the socket belong to root.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/heartprobe}
            - {name: key, mountPath: /etc/heartprobe-key}
            - {name: socket, mountPath: /run/heartprobe-agent}
      volumes:
        - name: config
          configMap: {name: heartprobe-agent}
        - name: key
          secret: {secretName: heartprobe-key, defaultMode: 0400}
        # For heartprobe guard, in cron jobs of the node and in pods that mount this directory.
        - name: socket
          hostPath: {path: /run/heartprobe-agent, type: DirectoryOrCreate}
