{{- if .Values.agent.enabled }}
{{- $name := printf "%s-agent" (include "heartprobe.name" .) }}
{{- $config := include "heartprobe.agentConfig" . }}
{{- $agent := .Values.agent }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "heartprobe.labels" . | nindent 4 }}
data:
  agent.yml: | {{- $config | nindent 4 }}
{{- if and (hasPrefix "system-" (toString $agent.priorityClassName)) (contains "gke" .Capabilities.KubeVersion.Version) }}
---
# GKE admits pods of the system's priority classes only to namespaces that have a quota for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ $name }}
  labels: {{- include "heartprobe.labels" . | nindent 4 }}
spec:
  hard: {pods: 1G}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [{{ quote $agent.priorityClassName }}]}
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  labels: {{- include "heartprobe.labels" . | nindent 4 }}
spec:
  updateStrategy:
    # `helm upgrade --reuse-values` brings no new defaults.
    rollingUpdate: {maxUnavailable: {{ $agent.maxUnavailable | default "34%" }}}
  # An agent that crashes at its start stops the update.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "heartprobe.labels" . | nindent 6 }}
      app.kubernetes.io/component: agent
  template:
    metadata:
      labels: {{- include "heartprobe.labels" . | nindent 8 }}
        app.kubernetes.io/component: agent
      annotations:
        checksum/config: {{ sha256sum $config | quote }}
    spec:
      # The node's own name and addresses.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      hostPID: {{ $agent.hostAccess }}
      # Also on nodes that are reserved or in trouble.
      tolerations: [{operator: Exists}]
      {{- with $agent.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 5
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson $agent.nodeSelector }}
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsUser: {{ ternary 0 65532 $agent.hostAccess }}
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          image: {{ if $agent.image }}{{ quote $agent.image }}{{ else }}{{ include "heartprobe.image" . }}{{ end }}
          args: [agent, --config.file=/etc/heartprobe/agent.yml, "--web.listen-address=127.0.0.1:9863"]
          # An agent that hangs is restarted. It does not depend on the monitors.
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 9863, path: /metrics}
          resources: {{ toJson $agent.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/heartprobe}
            - {name: key, mountPath: /etc/heartprobe-key}
            {{- if $agent.hostAccess }}
            - {name: socket, mountPath: /run/heartprobe-agent}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: key
          secret:
            secretName: {{ quote .Values.keySecret }}
            defaultMode: 0440
            # The cluster's key allows voting, so the nodes do not get it.
            items:
              {{- range (fromYaml $config).keys }}
              - {key: {{ base . | quote }}, path: {{ base . | quote }}}
              {{- end }}
        {{- if $agent.hostAccess }}
        - name: socket
          hostPath: {path: /run/heartprobe-agent, type: DirectoryOrCreate}
        {{- end }}
{{- end }}
