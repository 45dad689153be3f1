{{- $id := include "acached.id" . }}
{{- with .Values.prometheus.podMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "acached.fullName" $ }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- merge (include "acached.labels" (list $ "") | fromYaml) .labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "acached.selector" (list $ "") | nindent 6 }}
  # The alerts and the dashboard need the labels job, cluster and role.
  podMetricsEndpoints:
    {{- range $port := list "metrics" "api-metrics" }}
    - port: {{ $port }}
      interval: {{ quote $.Values.prometheus.podMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: acached}
        - {action: replace, targetLabel: cluster, replacement: {{ quote $id }}}
        - {action: replace, targetLabel: node, sourceLabels: [__meta_kubernetes_pod_node_name]}
        {{- if eq $port "metrics" }}
        - {action: replace, targetLabel: role, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]}
        {{- else }}
        - {action: replace, targetLabel: role, replacement: api}
        {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.prometheus.rules }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "acached.fullName" $ }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- merge (include "acached.labels" (list $ "") | fromYaml) .labels | toYaml | nindent 4 }}
spec:
  {{- /* Each release alerts only on its own cluster. */}}
  {{- $.Files.Get "files/acached-alerts.yml" | replace "job=\"acached\"" (printf "job=\"acached\",cluster=%q" $id) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
