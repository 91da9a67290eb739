{{- $name := include "heartprobe.name" . }}
{{- $config := include "heartprobe.monitorConfig" . }}
{{- $monitor := .Values.monitor }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "heartprobe.labels" . | nindent 4 }}
data:
  heartprobe.yml: | {{- $config | nindent 4 }}
---
# Gives each monitor a name, for the other monitors and for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "heartprobe.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "heartprobe.labels" . | nindent 4 }}
    app.kubernetes.io/component: monitor
  ports:
    - {name: web, port: 9862}
    - {name: heartbeats, port: 4863, protocol: UDP}
{{- range $pod, $_ := include "heartprobe.monitors" . | fromYaml }}
---
# An address for the agents that outlives the pod: DNS caches would keep the old pod's for longer than a session.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
  labels: {{- include "heartprobe.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {{- include "heartprobe.labels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - {name: heartbeats, port: 4863, protocol: UDP}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "heartprobe.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $monitor.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "heartprobe.labels" . | nindent 6 }}
      app.kubernetes.io/component: monitor
  template:
    metadata:
      labels: {{- include "heartprobe.labels" . | nindent 8 }}
        app.kubernetes.io/component: monitor
      annotations:
        # Another configuration restarts the monitors one by one. Verdicts outlive that.
        checksum/config: {{ sha256sum $config | quote }}
    spec:
      automountServiceAccountToken: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson $monitor.nodeSelector }}
      tolerations: {{ toJson $monitor.tolerations }}
      # Monitors on one node would outvote the others when its network fails.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "heartprobe.labels" . | nindent 18 }}
                  app.kubernetes.io/component: monitor
      {{- if $monitor.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        {{- if $monitor.hostNetwork }}
        # Kubernetes gives capabilities to no other user.
        runAsUser: 0
        {{- else }}
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        # ICMP without privileges.
        sysctls: [{name: net.ipv4.ping_group_range, value: 65532 65532}]
        {{- end }}
      containers:
        - name: monitor
          image: {{ include "heartprobe.image" . }}
          args:
            - run
            - --config.file=/etc/heartprobe/heartprobe.yml
            - --web.listen-address=:9862
            {{- if gt (int $monitor.replicas) 1 }}
            - --cluster.name=$(POD)
            {{- end }}
            {{- range $monitor.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: web, containerPort: 9862}
            - {name: heartbeats, containerPort: 4863, protocol: UDP}
          livenessProbe:
            httpGet: {port: web, path: /-/healthy}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {port: web, path: /-/ready}
            timeoutSeconds: 5
          resources: {{ toJson $monitor.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              {{- if $monitor.hostNetwork }}
              # DAC_OVERRIDE: for the files of earlier runs without hostNetwork, on volumes that ignore fsGroup.
              add: [BPF, DAC_OVERRIDE, IPC_LOCK, NET_ADMIN, NET_RAW, PERFMON]
              {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/heartprobe}
            - {name: key, mountPath: /etc/heartprobe-key}
            - {name: storage, mountPath: /var/lib/heartprobe}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: key
          secret: {secretName: {{ quote .Values.keySecret }}, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: storage}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $monitor.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $monitor.storage.size }}}
