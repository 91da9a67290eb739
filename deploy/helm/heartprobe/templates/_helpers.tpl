{{/* The name of the monitors, short enough for the suffixes of a StatefulSet. */}}
{{- define "heartprobe.name" -}}
{{- contains "heartprobe" .Release.Name | ternary .Release.Name (printf "%s-heartprobe" .Release.Name) | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{- define "heartprobe.labels" -}}
app.kubernetes.io/name: heartprobe
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "heartprobe.image" -}}
{{- required "set image to the one that you have pushed, see docs/reference/kubernetes.md" .Values.image | quote -}}
{{- end }}

{{/* The name of each monitor, and its name in the cluster's DNS. */}}
{{- define "heartprobe.monitors" -}}
{{- $name := include "heartprobe.name" . }}
{{- range until (int .Values.monitor.replicas) }}
{{ $name }}-{{ . }}: {{ $name }}-{{ . }}.{{ $name }}.{{ $.Release.Namespace }}.svc
{{- end }}
{{- end }}

{{- define "heartprobe.monitorConfig" -}}
{{- if not .Values.monitor.config.groups }}
{{- fail "list your hosts in monitor.config.groups, see docs/reference/kubernetes.md" }}
{{- end }}
{{- $added := dict "keys" (dict "current" "/etc/heartprobe-key/key") }}
{{- if gt (int .Values.monitor.replicas) 1 }}
{{- $monitors := include "heartprobe.monitors" . | fromYaml }}
{{- $_ := set $added "cluster" (dict "monitors" $monitors "keys" (dict "current" "/etc/heartprobe-key/cluster-key")) }}
{{- end }}
{{- mergeOverwrite $added .Values.monitor.config | toYaml }}
{{- end }}

{{- define "heartprobe.agentConfig" -}}
{{- $monitors := list }}
{{- range $pod, $_ := include "heartprobe.monitors" . | fromYaml }}
{{- $monitors = append $monitors (printf "%s.%s.svc" $pod $.Release.Namespace) }}
{{- end }}
{{- $added := dict "keys" (dict "current" "/etc/heartprobe-key/key") "monitors" $monitors }}
{{- if not .Values.agent.hostAccess }}
{{- $_ := set $added "socket" "off" }}
{{- end }}
{{- mergeOverwrite $added .Values.agent.config | toYaml }}
{{- end }}
