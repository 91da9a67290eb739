{{- if .Values.prometheus.enabled }}
{{- $labels := merge (include "heartprobe.labels" . | fromYaml) .Values.prometheus.labels }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "heartprobe.name" . }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "heartprobe.labels" . | nindent 6 }}
  endpoints:
    - port: web
      interval: 15s
      # The monitors raise one alert together only if they differ in no label but instance and job.
      relabelings:
        - {targetLabel: job, replacement: heartprobe}
        - {targetLabel: instance, sourceLabels: [pod]}
        - {action: labeldrop, regex: pod|container|endpoint|service}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "heartprobe.name" . }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "files/heartprobe.rules.yml" | nindent 2 }}
{{- end }}
