{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- if $.Values.hostNetwork }}
{{- fail "networkPolicy.enabled: a network policy does not apply to pods with hostNetwork; turn one of them off" }}
{{- end }}
{{- $selector := include "acached.selector" (list $ "") | fromYaml }}
{{- $clients := prepend .clientsFrom (dict "podSelector" (dict "matchLabels" $selector)) }}
{{- /* The library in a pod with a volume connects to the masters and the workers itself. */}}
{{- range include "acached.volumes" $ | fromJsonArray }}
{{- $clients = append $clients (dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" .namespace))) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "acached.fullName" $ }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "acached.labels" (list $ "") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ toJson $selector }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7000}, {port: 7001}]
      from:
        {{- uniq $clients | toYaml | nindent 8 }}
    - ports: [{port: 9000}, {{ if $.Values.gateways.s3.onWorkers }}{port: 9001}, {{ end }}{port: 9870}, {port: 19999}]
      {{- with .gatewaysFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: 7100}, {port: 7101}]
      {{- with .metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
